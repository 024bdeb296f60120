import { expect, test } from 'vitest'
import { inVirtualTime } from '../../blocks/core/testing/in-virtual-time.ts'
import { scheduleNotices } from './schedule-notices.ts'

test('dure status has a line for each schedule that is overdue or has failed', () =>
  inVirtualTime(async ({ start, runtime, sleep }) => {
    await using dure = start({ logger: { warn() {}, error() {} } }).dure
    const lines = async () =>
      (await scheduleNotices({ store: dure.store, runtime }, {})).map(({ text }) => text)
    await dure.queue('invoices').schedules.put('often', { everyMs: 60_000 }, null)
    const report = await dure.schedule('report', { everyMs: 60_000 }, () => Promise.reject(new Error('no')))
    expect(await lines()).toEqual([])
    await sleep(61_000)
    await report.close()
    await sleep(600_000)
    expect(await lines()).toEqual([
      expect.stringMatching(/^the schedule report is .* overdue/),
      expect.stringMatching(/^the last run of the schedule report failed/),
      expect.stringMatching(/^a schedule of the queue invoices is .* overdue/),
    ])
  }))
