import { expect, test } from 'vitest'
import { inVirtualTime } from '../../../blocks/core/testing/in-virtual-time.ts'
import type { WorkerContext } from '../workload.ts'
import { ControlProcess } from './control-process.ts'

test('a job added by a clock that was ahead is not a stall, and does not hide one', () =>
  inVirtualTime(async ({ start, runtime, advanceClock }) => {
    const context = {
      store: start().store,
      runtime: runtime as WorkerContext['runtime'],
      worker: 0,
      process: 0,
    }
    const control = new ControlProcess(context, 'test-', false)
    const readAsStalled = () => control.drained(1_000, new Map(), () => true)
    advanceClock(3_600_000)
    await control.debounce(1, 1_000)
    advanceClock(-3_600_000)
    await expect(readAsStalled()).rejects.toThrow('unfinished jobs and debounce rows: 3')
    await control.add(2, 1_000)
    expect((await readAsStalled()).get('left')).toBe(4)
  }))
