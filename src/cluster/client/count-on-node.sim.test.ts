import { expect, test, vi } from 'vitest'
import { text, utf8 } from '../../foundation/bytes.ts'
import { countRange } from '../../ports/key-value/count-rows.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { DrivenCluster } from '../../proof/simulation/scenarios/testing/driven-cluster.ts'
import { encodeCountedRanges } from '../wire/envelope/count-codec.ts'
import { Client, type Page } from './client.ts'

/** Records the pages that all clients receive. `count` replaces the field `count` of their requests. */
function recordPages(count?: string) {
  const pages: Page[] = []
  const { page } = Client.prototype
  const spy = vi.spyOn(Client.prototype, 'page').mockImplementation(function (
    this: Client,
    request,
    timeoutMs,
    done,
  ) {
    page.call(
      this,
      count === undefined || request.kind !== 'range' ? request : { ...request, count },
      timeoutMs,
      (error, value) => {
        if (value !== undefined) pages.push(value)
        done(error, value)
      },
    )
  })
  return { pages, [Symbol.dispose]: () => spy.mockRestore() }
}

const numbers = (length: number): number[] => Array.from({ length }, (_, i) => i)

test('a node counts a backlog in bounded pages, and sends one row for each', () => {
  const cluster = new DrivenCluster(1, { nodeCount: 1 })
  return cluster.play(async () => {
    const queue = cluster.open().queue('photos')
    await queue.addMany(numbers(9_000))
    using recorded = recordPages()
    expect(await queue.count()).toMatchObject({ waiting: 9_000, delayed: 0 })
    // Three pages of jobs, and one of dead letters.
    expect(recorded.pages.map(({ rows }) => rows.length)).toEqual([1, 1, 1, 1])
  })
})

test.each([{ split: 'range', at: ['m'] }, { copy: 'quorum' }] as const)(
  'the rows of a keyspace with %o are counted',
  (settings) => {
    const cluster = new DrivenCluster(1, { nodeCount: 3 })
    return cluster.play(async () => {
      const dure = cluster.open()
      await dure.createKeyspace('orders', settings)
      for (const key of ['a', 'b', 'z']) await dure.keyspace('orders').put(key, 1)
      expect(await countRange(cluster.open().store, prefixRange(utf8('orders\0')))).toBe(3)
    })
  },
)

test('a node counts only within the bounds that were authorized, and refuses malformed ranges', () => {
  const cluster = new DrivenCluster(1, { nodeCount: 1 })
  return cluster.play(async () => {
    const { store } = cluster.open()
    for (const key of ['mine', 'other']) await store.put(utf8(key), utf8(''))
    const mine = prefixRange(utf8('m'))
    {
      using wider = recordPages(
        encodeCountedRanges([{ from: utf8('a'), to: utf8('z'), filters: [{ listedBytes: 0 }] }]),
      )
      await countRange(store, mine)
      expect(wider.pages.flatMap(({ rows }) => rows.map(({ key }) => text(key)))).toEqual(['mine', ''])
    }
    for (const malformed of ['', '[null]', '[{"from":"YQ==","to":"eg==","filters":[null]}]']) {
      using _recorded = recordPages(malformed)
      await expect(countRange(store, mine)).rejects.toMatchObject({ code: 'invalid' })
    }
  })
})
