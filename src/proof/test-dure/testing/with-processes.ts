import { Dure } from '../../../app/dure.ts'
import { TestProcess } from '../test-process.ts'
import { TestWorld } from '../test-world.ts'

const TIMEOUT_MS = 24 * 60 * 60_000

/** Processes that share the store and the clock of `testDure`, and that can compute, pause and crash. */
export interface VirtualProcesses {
  start(options?: ConstructorParameters<typeof Dure>[2]): {
    readonly dure: Dure
    readonly process: TestProcess
  }
  /** Waits on the shared clock, which no process blocks. */
  sleep(delayMs: number): Promise<void>
}

/** Runs a test in which virtual time passes whenever nothing else can run. */
export async function withProcesses(
  test: (processes: VirtualProcesses) => Promise<void>,
  seed = 1,
): Promise<void> {
  const world = new TestWorld({ seed, realWaitMs: 0 })
  let count = 0
  let hasEnded = false
  const running = test({
    start(options) {
      const process = new TestProcess(world, { name: `process ${++count}`, logger: undefined })
      return { dure: new Dure(process.store, process.runtime, options), process }
    },
    sleep: (delayMs) => new Promise((resolve) => void world.clock.timer(delayMs, resolve)),
  })
  void Promise.allSettled([running]).then(() => (hasEnded = true))
  try {
    if (!(await world.runUntil(world.startMs + TIMEOUT_MS, () => hasEnded)))
      throw new Error('the test did not finish within a day of virtual time')
    await running
  } finally {
    world.close()
  }
}
