import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { configDefaults, defineConfig } from 'vitest/config'
import { parseCLI } from 'vitest/node'
import { slowFiles } from './test/suites/suites.ts'
import { SummaryReporter } from './test/suites/summary-reporter.ts'

const { filter, options } = parseCLI(['vitest', ...process.argv.slice(2)], { allowUnknownOptions: true })
/** Tests that are selected by path or by name always run. */
const isSelection = filter.length > 0 || options.testNamePattern !== undefined
const LEFT_OUT =
  'Left out: the slow tests (.ci/run, or npm test -- PATH) and long sweeps (npm run test:long).'

const isFuzzing = process.env.DURE_FUZZ !== undefined
/** Set by `test/suites/run-tier.ts`, which prints the output of a suite when it has ended. */
const isSuite = process.env.DURE_SUITE !== undefined
/** Set by `.ci/run`. */
const reportDirectory = process.env.DURE_TEST_REPORTS

export default defineConfig({
  test: {
    include: ['src/**/*.test.ts', 'test/**/*.test.ts', 'bench/**/*.test.ts'],
    exclude: [...configDefaults.exclude, ...(isSelection ? [] : slowFiles())],
    reporters: [
      new SummaryReporter({
        printsProgress: !isSuite,
        footer: isSelection || reportDirectory !== undefined ? undefined : LEFT_OUT,
        reportDirectory,
      }),
    ],
    silent: isSelection && !isSuite ? false : 'passed-only',
    // Tests wait for conditions, so these timeouts only end a test that hangs. They allow for a busy machine.
    testTimeout: isFuzzing ? 24 * 3_600_000 : 300_000,
    hookTimeout: 300_000,
    // A worker writes its compile cache when it ends.
    teardownTimeout: 120_000,
    expect: { poll: { timeout: 30_000 } },
    pool: 'forks',
    // Test files share a process and its loaded modules. A test must restore any global that it replaces.
    isolate: false,
    // Node loads the sources itself: Vite's module runner makes every use of an import a getter call, which slows
    // simulations. Fuzzing needs that runner for `vi.doMock`.
    experimental: { viteModuleRunner: isFuzzing, nodeLoader: false },
    // Two for each core, because many tests wait for disks, timers and processes.
    maxWorkers: 2 * availableParallelism(),
    setupFiles: [
      'bin/import-sources.js',
      isFuzzing ? 'test/fuzz/longer.ts' : 'test/fuzz/same-input.ts',
      'test/programs/quiet-logger.ts',
    ],
    // The nodes and commands that tests start load one bundled file, and its compiled code is cached.
    globalSetup: ['test/programs/bundle-programs.ts', 'test/suites/run-directory.ts'],
    env: { NODE_COMPILE_CACHE: join(import.meta.dirname, 'node_modules/.cache/compiled') },
  },
})
