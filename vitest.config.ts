import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { configDefaults, defineConfig, type TestProjectInlineConfiguration } from 'vitest/config'
import { parseCLI } from 'vitest/node'
import type { TestKind } from './test/tooling/suites/kinds.ts'
import { SummaryReporter } from './test/tooling/suites/summary-reporter.ts'

const { filter, options } = parseCLI(['vitest', ...process.argv.slice(2)], { allowUnknownOptions: true })
/** Tests that are selected by path, by name or by kind always run. */
const isSelection =
  filter.length > 0 || options.testNamePattern !== undefined || options.project !== undefined
const SMOKE_TEST = 'test/smoke/smoke.system.test.ts'
const LEFT_OUT =
  'Left out: *.sim.test.ts and *.system.test.ts. Run some with npm test -- PATH, or all with .ci/run.'

// Vitest has read it. In the workers, it would color the output of commands, which tests compare.
delete process.env.FORCE_COLOR

const isFuzzing = process.env.DURE_FUZZ !== undefined
/** Set by `test/tooling/suites/run-tier.ts`, which prints the output of a suite when it has ended. */
const isSuite = process.env.DURE_SUITE !== undefined
/** Set by `.ci/run` and by the suites. */
const reportDirectory = process.env.DURE_TEST_REPORTS

const filesEndingIn = (suffix: string): string[] =>
  ['src', 'test', 'bench'].map((top) => `${top}/**/*${suffix}`)
const simFiles = filesEndingIn('.sim.test.ts')
const systemFiles = filesEndingIn('.system.test.ts')
const systemSetup = [
  // The smoke test needs no further packages.
  ...(isSelection ? ['scripts/install/for-system-tests.js'] : []),
  // The nodes and commands that tests start load one bundled file, and its compiled code is cached.
  'test/tooling/bundler/bundle-programs.ts',
  'test/tooling/suites/run-directory.ts',
]

/** Each kind has its own worker processes, so that a timer that a system test leaves behind disturbs no other kind. */
function project(kind: TestKind, include: string[], exclude: string[] = []): TestProjectInlineConfiguration {
  return {
    extends: true,
    test: {
      name: kind,
      include,
      exclude: [...configDefaults.exclude, ...exclude, ...(options.exclude ?? [])],
      setupFiles: kind === 'system' ? [] : ['test/tooling/suites/real-world-guard.ts'],
      globalSetup: kind === 'system' ? systemSetup : [],
    },
  }
}

export default defineConfig({
  test: {
    projects: [
      project('quick', filesEndingIn('.test.ts'), [...simFiles, ...systemFiles]),
      project('sim', isSelection ? simFiles : []),
      project('system', isSelection ? systemFiles : [SMOKE_TEST]),
    ],
    reporters: [
      new SummaryReporter({
        isSuite,
        footer: isSelection || reportDirectory !== undefined ? undefined : LEFT_OUT,
        reportPath: reportDirectory && join(reportDirectory, `${process.env.DURE_SUITE ?? 'quick'}.json`),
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
    // With many more files than cores, the calls of system tests time out for lack of processor time.
    maxWorkers: availableParallelism(),
    setupFiles: [
      ...(reportDirectory === undefined ? [] : ['test/tooling/suites/processor-time.ts']),
      'scripts/import-sources.js',
      isFuzzing ? 'test/fuzz/longer.ts' : 'test/fuzz/same-input.ts',
      'test/tooling/bundler/quiet-logger.ts',
      'test/tooling/suites/remove-directories.ts',
    ],
    env: {
      NODE_COMPILE_CACHE: join(import.meta.dirname, 'node_modules/.cache/compiled'),
      // Kafka and Cassandra do not run long enough here to gain from Java's optimizing compiler.
      JDK_JAVA_OPTIONS: '-XX:TieredStopAtLevel=1',
    },
  },
})
