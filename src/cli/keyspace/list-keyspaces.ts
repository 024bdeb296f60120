import { hasCode } from '../../blocks/core/classify-error.ts'
import { pendingRemovals } from '../../blocks/keyspace/admin.ts'
import { createdKeyspaces, underReplicationOf } from '../../blocks/keyspace/create-keyspace.ts'
import { keyspacesWithKeys } from '../../blocks/keyspace/inspect.ts'
import { formatCount } from '../../foundation/text/counted.ts'
import type { Guarantees } from '../../ports/key-value/guarantees.ts'
import type { KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { describeRemoval } from '../../ports/key-value/keyspace-removal.ts'
import { printable } from '../../terminal/style.ts'
import { type Cell, renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, withOperatorStore, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { sayWarning } from '../removal.ts'
import { describeGuarantee, describeSettings, weakenedFields } from './describe-settings.ts'

/**
 * The maximum number of ordinary keyspaces (those not created with settings) to list. Finding each name costs one read.
 */
const ORDINARY_MAX = 1_000

/**
 * Implements `dure keyspace list`. It lists the explicitly created keyspaces first, then all others that contain keys.
 */
export async function listKeyspaces(context: CommandContext, options: GlobalOptions): Promise<void> {
  const { timeoutMs } = options
  const reading = { timeoutMs, consistency: 'eventual' } as const
  const { created, ordinary, removals, guarantees } = await withOperatorStore(
    context,
    options,
    'keyspace list',
    async (store) => {
      const made = await createdKeyspaces(store, reading)
      const removals = new Map(await pendingRemovals(store, reading))
      const created = await Promise.all(
        [...made].map(async ([name, settings]) => ({
          name,
          settings,
          weakened: await underReplicationOf(store, name, settings, { timeoutMs }),
        })),
      )
      const names = await namesWithKeys(context, store, reading)
      return {
        created,
        removals,
        guarantees: store.guarantees,
        ordinary: names.filter((name) => !made.has(name) && !removals.has(name)),
      }
    },
  )
  if (options.json) {
    for (const { name, settings, weakened } of created) {
      const removal = removals.get(name)?.action
      await writeJson(context, {
        name,
        ...settings,
        ...weakenedFields(weakened),
        ...(removal && { removal }),
      })
    }
    for (const [name, { action }] of removals)
      if (!created.some((each) => each.name === name)) await writeJson(context, { name, removal: action })
    for (const name of ordinary) await writeJson(context, { name, ordinary: true })
    return
  }
  for (const [name, record] of removals) sayWarning(context, describeRemoval(name, record))
  const rows = [
    ...created.map(({ name, settings, weakened }): Cell[] => [
      { text: name },
      { text: describeSettings(settings) },
      { text: describeGuarantee(settings, weakened), ...(weakened && { tone: 'warn' }) },
    ]),
    ...ordinary.map((name): Cell[] => [
      { text: printable(name) },
      { text: 'ordinary' },
      { text: describeOrdinary(guarantees) },
    ]),
  ]
  if (rows.length === 0)
    return say(context, 'found no keyspaces: an ordinary keyspace is listed once it has a key')
  const columns = ['KEYSPACE', 'SETTINGS', 'GUARANTEE'].map((title) => ({ title, align: 'left' as const }))
  await writeData(context, renderTable(columns, rows, context.styles.stdout))
  for (const { weakened } of created) if (weakened !== undefined) sayWarning(context, weakened.warning)
}

function describeOrdinary({ read, commit }: Guarantees): string {
  if (read === 'eventual') return 'reads may be stale; the last write wins'
  return `reads are never stale; transactions ${commit === 'key' ? 'cover one key' : 'are atomic'}`
}

/**
 * Returns the names of the keyspaces that contain keys. Prints a warning if the list is truncated, or if the user may
 * not read all keyspaces.
 */
async function namesWithKeys(
  context: CommandContext,
  store: KeyValueStore,
  options: ReadOptions,
): Promise<string[]> {
  const names: string[] = []
  try {
    for await (const name of keyspacesWithKeys(store, options)) {
      if (names.length === ORDINARY_MAX) {
        sayWarning(context, `only the first ${formatCount(ORDINARY_MAX)} ordinary keyspaces are listed`)
        break
      }
      names.push(name)
    }
  } catch (error) {
    if (!hasCode(error, 'forbidden')) throw error
    sayWarning(context, 'ordinary keyspaces are not listed, because this user may not read all keyspaces')
  }
  return names
}
