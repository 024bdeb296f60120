import { hasCode } from '../../blocks/core/classify-error.ts'
import { readLayout } from '../../cluster/client/partitions/layout.ts'
import {
  decodeLeavingMembers,
  leavingMembersKey,
} from '../../cluster/node/state-machine/catalog/leaving-members.ts'
import { text } from '../../foundation/bytes.ts'
import { formatCount } from '../../foundation/text/counted.ts'
import { type LostWrites, lostKey } from '../../ports/cluster/lost-writes.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { recoveriesOf } from '../../protocols/partitions/recover-partition.ts'
import { printable } from '../../terminal/style.ts'
import { renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, withOperatorStore, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'

const EXTENTS = { all: 'all keys', 'some-keys': 'some keys', 'recent-writes': 'recent writes, if any,' }

/** `dure keyspace lost`: what a failover, a recovery or the removal of a dead member has lost. */
export async function showLost(context: CommandContext, name: string, options: GlobalOptions): Promise<void> {
  const { timeoutMs } = options
  const prefix = lostKey(name)
  const { found, removals } = await withOperatorStore(context, options, 'keyspace lost', async (store) => {
    const notes: (LostWrites & { readonly epoch: number; readonly node: number })[] = []
    for await (const { key, value } of store.range(prefixRange(prefix), { timeoutMs })) {
      const [epoch, node] = text(key.subarray(prefix.length)).split('.').map(Number) as [number, number]
      notes.push({ epoch, node, ...(JSON.parse(text(value)) as LostWrites) })
    }
    const map = (await readLayout(store, { timeoutMs })).stored.get(name)
    for (const [id, { node, source }] of map === undefined ? [] : recoveriesOf(map)) {
      const loss = source === undefined ? 'all keys' : `any writes that node ${node} had not received`
      notes.push({
        epoch: 0,
        node,
        count: 0,
        isComplete: false,
        writes: [],
        recovery: `partition ${id} lost ${loss}`,
      })
    }
    const found = notes.sort((left, right) => left.epoch - right.epoch)
    const departures = await store.get(leavingMembersKey, { timeoutMs }).catch((error: unknown) => {
      if (!hasCode(error, 'forbidden')) throw error
      say(context, 'losses from removed members are not shown: reading them requires the administrator role')
      return undefined
    })
    const removals = decodeLeavingMembers(departures?.value).removals.flatMap(({ node, lost }) =>
      lost.filter(({ keyspace }) => keyspace === name).map(({ extent }) => ({ node, extent })),
    )
    return { found, removals }
  })
  if (options.json) {
    for (const note of found) await writeJson(context, note)
    for (const { node, extent } of removals) await writeJson(context, { node, removed: true, extent })
    return
  }
  const rows = found.flatMap(({ node, writes }) =>
    writes.map(({ key, value }) =>
      [`${node}`, printable(key), value === null ? 'deleted' : printable(value)].map((cell) => ({
        text: cell,
      })),
    ),
  )
  const columns = ['ONLY ON', 'KEY', 'VALUE'].map((title) => ({ title, align: 'left' }) as const)
  if (rows.length > 0) await writeData(context, renderTable(columns, rows, context.styles.stdout))
  const count = found.reduce((sum, each) => sum + each.count, 0)
  const recoveries = found.flatMap(({ recovery }) => recovery ?? [])
  for (const reason of recoveries) say(context, `${name} is incomplete since a recovery: ${reason}`)
  for (const { node, extent } of removals)
    say(context, `${name} lost ${EXTENTS[extent]} when node ${node} was removed`)
  if (count === 0 && recoveries.length + removals.length > 0) return
  const atLeast = found.every(({ isComplete }) => isComplete) ? '' : 'at least '
  say(
    context,
    count === 0
      ? `no loss is recorded for ${name}`
      : `${name} has lost ${atLeast}${formatCount(count)} writes`,
  )
}
