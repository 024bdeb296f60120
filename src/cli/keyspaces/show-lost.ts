import { settingsOf } from '../../blocks/keyspace/make-keyspace.ts'
import { text } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { type LostWrites, lostKey } from '../../ports/key-value/lost-writes.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { formatCount } from '../output/format.ts'
import { printable } from '../output/style.ts'
import { renderTable } from '../output/table.ts'

/** `dure keyspace lost`. */
export async function showLost(context: CommandContext, name: string, options: GlobalOptions): Promise<void> {
  const { timeoutMs } = options
  const prefix = lostKey(name)
  const found = await withStore(context, options, 'keyspace lost', async (store) => {
    const copy = (await settingsOf(store, name, { timeoutMs }))?.copy
    if (copy !== 'primary') {
      const kind = {
        quorum: 'has no leader',
        consensus: 'is split over partitions',
        none: 'is an ordinary keyspace',
      }[copy ?? 'none']
      throw new DureError('invalid', `${name} ${kind}: only keyspaces with a primary record lost writes`)
    }
    const notes: (LostWrites & { readonly epoch: number; readonly node: number })[] = []
    for await (const { key, value } of store.range(prefixRange(prefix), { timeoutMs })) {
      const [epoch, node] = text(key.subarray(prefix.length)).split('.').map(Number) as [number, number]
      notes.push({ epoch, node, ...(JSON.parse(text(value)) as LostWrites) })
    }
    return notes.sort((left, right) => left.epoch - right.epoch)
  })
  if (options.json) {
    for (const note of found) await writeJson(context, note)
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
  if (count === 0 && recoveries.length > 0) return
  const atLeast = found.every(({ isComplete }) => isComplete) ? '' : 'at least '
  say(
    context,
    count === 0 ? `${name} has lost nothing` : `${name} has lost ${atLeast}${formatCount(count)} writes`,
  )
}
