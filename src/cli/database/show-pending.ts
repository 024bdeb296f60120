import { errorText } from '../../blocks/core/error-text.ts'
import { mariadb, postgres } from '../../entries/databases.ts'
import { text } from '../../foundation/bytes.ts'
import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import type { JoinableDatabase } from '../../ports/sql/sql-database.ts'
import { decisions, ID, inheritedNames, STORE } from '../../sql/two-phase/decision-rows.ts'
import {
  branchId,
  type FinishOptions,
  finishPending,
  undecided,
} from '../../sql/two-phase/pending-branches.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { formatDuration } from '../output/format.ts'
import { printable } from '../output/style.ts'
import { renderTable } from '../output/table.ts'
import { withPassword } from './with-password.ts'

interface PendingOptions extends GlobalOptions {
  readonly finish?: true
  readonly restored?: true
}

type State = 'open' | 'commit' | 'abort' | 'undecided' | 'other-store' | 'restored'

interface Pending {
  readonly id: string
  readonly state: State
  readonly databases: readonly string[]
  readonly atMs?: number
}

const NOTHING = 'nothing is pending: all transactions are finished in all databases'
const NOTHING_KNOWN =
  'nothing is pending in the store. Name the databases to see what a dead process left undecided: shop=postgres://…'

const meanings: Readonly<Record<State, string>> = {
  open: 'not decided: its process is at work',
  commit: 'decided: commits where it has not yet',
  abort: 'given up: rolls back where it has not yet',
  undecided: 'never decided: rolls back',
  'other-store': 'of another store, which knows what becomes of it',
  restored: 'of the original store, which may have decided it after the backup: see --restored',
}

/**
 * `dure database pending`: transactions over several databases that are not finished in each of them. Databases that are named are asked as well, and so show what a store can't know; `--finish`
 * ends there what can be ended.
 */
export async function showPending(
  context: CommandContext,
  named: readonly string[],
  options: PendingOptions,
): Promise<void> {
  if (options.finish && named.length === 0) {
    throw new DureError(
      'invalid',
      'which databases? Name them as the program does: shop=postgres://… bank=mariadb://…',
    )
  }
  if (options.restored && !options.finish)
    throw new DureError('invalid', '--restored says what to finish: add --finish')
  const databases = new Map(named.map((word) => databaseFrom(word, context.shell.env.MYSQL_PWD)))
  const found = await withStore(context, options, 'database pending', async (store) => {
    try {
      const problems = new Set<string>()
      const warn = (problem: string): void => {
        if (!problems.has(problem)) say(context, printable(problem))
        problems.add(problem)
      }
      const onMalformed = (error: unknown) => warn(errorText(error))
      const call = { timeoutMs: options.timeoutMs, onMalformed }
      const before = await pending(store, databases, call)
      if (!options.finish) return before
      const onError = (name: string, error: unknown) => warn(`${name}: ${errorText(error)}`)
      await finishPending(store, databases, { ...call, onError })
      if (options.restored) {
        for (const { id } of before.filter(({ state }) => state === 'restored'))
          warn(
            `the backup has no decision for ${id}: rolling it back; check that no other database has committed it`,
          )
        for (const inherited of await inheritedNames(store, call))
          await finishPending(store, databases, { ...call, onError, inherited })
      }
      const left = await pending(store, databases, call)
      say(context, `finished ${before.length - left.length} of ${before.length}`)
      return left
    } finally {
      for (const database of databases.values()) await database.close()
    }
  })
  if (options.json) {
    for (const each of found) await writeJson(context, each)
    return
  }
  if (found.length === 0) {
    if (!options.finish) say(context, named.length > 0 ? NOTHING : NOTHING_KNOWN)
    return
  }
  const columns = ['ID', 'DATABASES', 'AGE', 'DECISION'].map((title) => ({ title, align: 'left' as const }))
  const rows = found.map(({ id, databases, atMs, state }) => [
    { text: printable(id) },
    { text: databases.join(', ') },
    { text: atMs === undefined ? '–' : formatDuration(Math.max(0, Date.now() - atMs)) },
    { text: meanings[state] },
  ])
  await writeData(context, renderTable(columns, rows, context.styles.stdout))
}

async function pending(
  store: KeyValueStore,
  databases: ReadonlyMap<string, JoinableDatabase>,
  { timeoutMs, onMalformed }: Pick<FinishOptions, 'timeoutMs' | 'onMalformed'>,
): Promise<readonly Pending[]> {
  const all: Pending[] = []
  const placeOf = async (database: string, branch: string) => {
    const forMs = await databases.get(database)!.branches.preparedForMs?.(branch)
    return { databases: [database], ...(forMs !== undefined && { atMs: Date.now() - forMs }) }
  }
  for await (const { id, decision } of decisions(store, { timeoutMs }, onMalformed))
    all.push({ id, ...decision })
  for (const { id, database } of await undecided(store, databases, { timeoutMs }, onMalformed)) {
    all.push({ id, state: 'undecided', ...(await placeOf(database, branchId(id, database))) })
  }
  const own = await store.get(STORE, { timeoutMs })
  const inherited = await inheritedNames(store, { timeoutMs })
  const decided = new Set(all.filter(({ state }) => state !== 'open').map(({ id }) => branchId(id, '')))
  for (const [name, { branches }] of databases) {
    for (const branch of await branches.prepared(ID)) {
      if (own.exists && branch.startsWith(`${text(own.value)}-`)) continue
      if (decided.has(branch.slice(0, -name.length))) continue
      const state = inherited.some((store) => branch.startsWith(`${store}-`)) ? 'restored' : 'other-store'
      all.push({ id: branch, state, ...(await placeOf(name, branch)) })
    }
  }
  return all
}

function databaseFrom(word: string, password: string | undefined): readonly [string, JoinableDatabase] {
  const [, name, address] = /^([a-z][a-z0-9-]{0,30})=(.+)$/.exec(word) ?? []
  if (name === undefined || !URL.canParse(address!)) {
    throw new DureError(
      'invalid',
      `a database is given as ${described(word)}: write shop=postgres://app@db1/shop`,
    )
  }
  if (/^postgres(ql)?:/.test(address!)) return [name, postgres(address!)]
  return [name, mariadb(withPassword(address!, password))]
}
