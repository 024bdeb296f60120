import { expect, test } from 'vitest'
import { inVirtualTime, type Processes } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { countReads } from '../../../src/blocks/core/testing/store-traffic.ts'
import { HOUR, range } from '../../support/virtual-dure.ts'

/** Returns a run that is stuck after each of its children has received its own number. */
async function stuckBatch({ start, retry }: Processes, count: number) {
  const logger = recordingLogger()
  let isDown = true
  const open = () => {
    const { dure, store, kill } = start({ logger })
    const item = dure.saga('item', (steps) => steps.receive('number'), { undoOn: [] })
    const batch = dure.saga(
      'batch',
      async (steps) => {
        await steps.step('quote', () => {})
        const numbers = await Promise.all(range(count).map((at) => steps.call(`item ${at}`, item, undefined)))
        await steps.step('order', () => void expect(isDown).toBe(false), {
          onError: () => (isDown ? 'fail' : 'retry'),
        })
        return numbers
      },
      { undoOn: [] },
    )
    return { item, batch, store, kill }
  }
  const [operator, parent] = [open(), open()]
  await Promise.all([open().item.work(), parent.batch.work()])
  const run = await operator.batch.start(undefined, { id: 'a' })
  for (const at of range(count)) await retry(() => operator.item.get(`a/item ${at}`).send('number', at))
  await retry(async () => expect((await run.state())?.state).toBe('stuck'))
  isDown = false
  const expectDone = async () => {
    expect(await run.result({ waitMs: HOUR })).toEqual(range(count))
    expect((await run.state())?.unreceived).toBeUndefined()
    expect(logger.entries.filter(({ event }) => event === 'message-dropped')).toEqual([])
  }
  return { open, operator, parent, run, expectDone }
}

test('a retry that needs no check reads no child, and the worker needs a few commits for each', () =>
  inVirtualTime(async (processes) => {
    const count = 100
    const { operator, parent, run, expectDone } = await stuckBatch(processes, count)
    const reads = countReads(operator.store)
    const commit = parent.store.commit.bind(parent.store)
    let commits = 0
    parent.store.commit = (changes, options) => {
      commits++
      return commit(changes, options)
    }
    await run.retry({ from: 'quote', keepMessages: true, repeat: 'all' })
    expect(reads.calls).toBeLessThan(10)
    await expectDone()
    expect(commits).toBeLessThan(10 * count)
  }))

test('each child gets its message once, after whichever commit of the repair the worker dies', async () => {
  for (let fatal = 1, hasDied = true; hasDied; fatal++) {
    hasDied = false
    await inVirtualTime(async (processes) => {
      const { open, parent, run, expectDone } = await stuckBatch(processes, 2)
      const commit = parent.store.commit.bind(parent.store)
      let commits = 0
      parent.store.commit = async (changes, options) => {
        const result = await commit(changes, options)
        if (++commits !== fatal) return result
        hasDied = true
        parent.kill()
        void open().batch.work()
        return result
      }
      await run.retry({ from: 'quote', keepMessages: true })
      await expectDone()
    })
    if (!hasDied) expect(fatal).toBeGreaterThan(10)
  }
})
