import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { configDefaults, defineConfig } from 'vitest/config'

// Clusters of processes under every trouble are a third of the work. `npm test` alone kills nodes under load; the others run for
// those who name the folder, as .ci/run does.
const isFolderNamed = process.argv.some((argument) => argument.includes('test/processes'))
const leftOut = isFolderNamed ? [] : ['test/processes/!(kills).test.ts']

const isFuzzing = process.env.DURE_FUZZ !== undefined

export default defineConfig({
  test: {
    include: ['src/**/*.test.ts', 'test/**/*.test.ts', 'bench/**/*.test.ts'],
    exclude: [...configDefaults.exclude, ...leftOut],
    // Tests wait for conditions. These only end what hangs, also on a machine that does much else.
    testTimeout: isFuzzing ? 24 * 3_600_000 : 300_000,
    hookTimeout: 300_000,
    expect: { poll: { timeout: 30_000 } },
    pool: 'forks',
    // A process for each file, and loading everything in it anew, was a third of the work. What a test replaces for all
    // (a module, a clock, a method) it has to put back.
    isolate: false,
    // Two for each core: many tests wait for disks, timers and processes more than they compute.
    maxWorkers: 2 * availableParallelism(),
    // Nodes and commands that tests start find their code in one file, and compiled.
    setupFiles: [
      isFuzzing ? 'test/fuzz/longer.ts' : 'test/fuzz/same-input.ts',
      'test/programs/quiet-logger.ts',
    ],
    globalSetup: 'test/programs/bundle-programs.ts',
    env: { NODE_COMPILE_CACHE: join(import.meta.dirname, 'node_modules/.cache/compiled') },
  },
})
