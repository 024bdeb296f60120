import type {
  BackedUpBlock,
  BackedUpKeyspace,
  BackupContents,
} from '../../cluster/node/backup/backup-contents.ts'
import { DureError } from '../../foundation/errors.ts'
import { formatCount } from '../../foundation/text/counted.ts'
import type { Style } from '../../terminal/style.ts'
import { type Cell, type Column, renderTable } from '../../terminal/table.ts'
import { type CommandContext, say } from '../command-context.ts'

const KEYSPACES_MAX = 20
/** The maximum length of a keyspace name. */
const NAME_WIDTH_MAX = 63
const NAMES_WIDTH_MAX = NAME_WIDTH_MAX + 3

const consistencyTexts: Readonly<Record<BackedUpKeyspace['consistency'], string>> = {
  snapshot: 'one snapshot, shared with blocks',
  'per-partition': 'one snapshot per partition',
  'own-snapshot': 'one snapshot of its own',
  'per-key': 'per key, merged from replicas',
  incomplete: 'incomplete',
}

const columns = (...titles: readonly string[]): Column[] =>
  titles.map((title) => ({ title, align: title === 'KEYS' || title === 'COUNT' ? 'right' : 'left' }))

/**
 * Renders two tables, of the backup's keyspaces and of its building blocks (such as queues and topics), each between
 * blank lines. Returns an empty string if the backup has neither.
 */
export function contentsText({ keyspaces, keyspaceCount, blocks }: BackupContents, style: Style): string {
  // If the table cannot show all keyspaces, prefer those whose backup is incomplete, and then those of a kind other
  // than the default, `strong`.
  const rank = ({ consistency, kind }: BackedUpKeyspace): number =>
    consistency === 'incomplete' ? 0 : kind === 'strong' ? 2 : 1
  const chosen = new Set(keyspaces.toSorted((a, b) => rank(a) - rank(b)).slice(0, KEYSPACES_MAX))
  const rows = keyspaces.filter((keyspace) => chosen.has(keyspace)).map(keyspaceRow)
  const more =
    keyspaceCount > rows.length ? `and ${formatCount(keyspaceCount - rows.length)} more (see --json)\n` : ''
  const tables = [
    ...(rows.length === 0
      ? []
      : [renderTable(columns('KEYSPACE', 'KIND', 'KEYS', 'CONSISTENCY'), rows, style) + more]),
    ...(blocks.length === 0
      ? []
      : [renderTable(columns('BLOCK', 'COUNT', 'NAMES'), blocks.map(blockRow), style)]),
  ]
  return tables.length === 0 ? '' : `\n${tables.join('\n')}\n`
}

/** Refuses to restore a backup that lacks data, unless the user accepts that. */
export function requireComplete({ missing }: BackupContents, allowIncomplete: boolean | undefined): void {
  if (missing.length === 0 || allowIncomplete) return
  throw new DureError(
    'invalid',
    'the backup is incomplete, so nothing was restored: dure backup --verify lists what it lacks. Restore another backup, or add --allow-incomplete',
  )
}

export function warnOfMissing(context: CommandContext, { missing }: BackupContents): void {
  const label = context.styles.stderr('warn', 'missing')
  for (const { keyspace, reason } of missing.slice(0, KEYSPACES_MAX))
    say(context, `${label}   ${keyspace}: ${reason}`)
  if (missing.length <= KEYSPACES_MAX) return
  say(
    context,
    `${label}   data of ${formatCount(missing.length - KEYSPACES_MAX)} more keyspaces (see --json)`,
  )
}

export const contentsJson = ({ keyspaces, keyspaceCount, blocks, missing }: BackupContents) => ({
  complete: missing.length === 0,
  missing,
  keyspace_count: keyspaceCount,
  keyspaces: keyspaces.map(({ deletedKeys, ...keyspace }) => ({ ...keyspace, deleted_keys: deletedKeys })),
  blocks,
})

const keyspaceRow = ({ name, kind, keys, consistency }: BackedUpKeyspace): Cell[] => [
  { text: shown(name) },
  { text: kind },
  { text: formatCount(keys) },
  { text: consistencyTexts[consistency], tone: consistency === 'incomplete' ? 'warn' : 'plain' },
]

function blockRow({ kind, count, names }: BackedUpBlock): Cell[] {
  let width = 0
  const fitting = names.map(shown).filter(({ length }) => {
    width += length + 2
    return width <= NAMES_WIDTH_MAX
  })
  const more = count > fitting.length ? ` and ${formatCount(count - fitting.length)} more` : ''
  return [{ text: kind.replace('-', ' ') }, { text: formatCount(count) }, { text: fitting.join(', ') + more }]
}

/** Makes the name of a lock or an election safe to print, by replacing control characters and truncating it. */
function shown(name: string): string {
  const printable = name === '' ? '""' : name.replace(/\p{Cc}/gu, '?')
  return printable.length > NAME_WIDTH_MAX ? `${printable.slice(0, NAME_WIDTH_MAX)}…` : printable
}
