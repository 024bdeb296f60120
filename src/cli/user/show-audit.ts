import { utf8 } from '../../foundation/bytes.ts'
import { AUDIT, type AuditRecord, decodeAuditRecords } from '../../ports/access/audit.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { printable } from '../../terminal/style.ts'
import { type CommandContext, say, withOperatorStore, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'

export interface AuditOptions extends GlobalOptions {
  readonly follow?: boolean
  readonly refused?: boolean
  readonly limit: number
}

/** `dure audit`: prints the latest audit records, oldest first, and with `--follow` new ones as they arrive. */
export const showAudit = (context: CommandContext, options: AuditOptions): Promise<void> =>
  withOperatorStore(context, options, 'audit', async (store) => {
    const { timeoutMs, follow = false } = options
    const from = follow ? await store.cursor({ timeoutMs }) : undefined
    const last = await lastRecords(store, options)
    for (const note of last) await printRecord(context, note, options)
    if (last.length === 0) say(context, 'the audit log has no matching records')
    if (from === undefined) return
    await using changes = store.watch(prefixRange(utf8(AUDIT)), { from, signal: context.shell.interrupted })
    for await (const change of changes) {
      if (change.kind !== 'put') continue
      for (const note of decodeAuditRecords(change.value))
        if (isWanted(note, options)) await printRecord(context, note, options)
    }
  })

async function lastRecords(store: KeyValueStore, options: AuditOptions): Promise<readonly AuditRecord[]> {
  const { timeoutMs, limit } = options
  const found: AuditRecord[] = []
  for await (const { value } of store.range(prefixRange(utf8(AUDIT)), { reverse: true, timeoutMs })) {
    found.push(
      ...decodeAuditRecords(value)
        .filter((note) => isWanted(note, options))
        .reverse(),
    )
    if (found.length >= limit) break
  }
  return found.slice(0, limit).reverse()
}

const isWanted = ({ served }: AuditRecord, { refused = false }: AuditOptions): boolean => !(refused && served)

function printRecord(context: CommandContext, note: AuditRecord, { json }: AuditOptions): Promise<void> {
  if (json) return writeJson(context, note)
  const { stdout } = context.styles
  const { atMs, node, who, what, served, count } = note
  const verdict = served ? stdout('good', 'served ') : stdout('bad', 'refused')
  const often = count === 1 ? '' : stdout('quiet', ` × ${count}`)
  const at = new Date(atMs).toISOString().slice(0, 19).replace('T', ' ')
  return writeData(
    context,
    `${at}  ${verdict}  ${printable(who)}: ${printable(what)}${often}${stdout('quiet', `, node ${node}`)}\n`,
  )
}
