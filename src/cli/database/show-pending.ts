import { errorText } from '../../blocks/core/error-text.ts'
import { isWellFormed } from '../../drivers/postgres/postgres-url.ts'
import { mariadb, mysql, postgres } from '../../entries/databases.ts'
import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import { fromEnvironment } from '../../foundation/text/from-environment.ts'
import type { JoinableDatabase } from '../../ports/sql/sql-database.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { listPending, type PendingTransaction } from '../../sql/two-phase/inspect.ts'
import { finishInherited, finishPending, forgetPending } from '../../sql/two-phase/pending-branches.ts'
import { formatDuration } from '../../terminal/format.ts'
import { printable } from '../../terminal/style.ts'
import { renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { withPassword } from './with-password.ts'

interface PendingOptions extends GlobalOptions {
  readonly finish?: true
  readonly forget?: string
  readonly restored?: true
}

const NOTHING = 'nothing is pending: all transactions are finished in all databases'
const NOTHING_KNOWN =
  'nothing is pending in the store. Name the databases to find transactions that a crashed process left undecided: shop=postgres://…'

const meanings: Readonly<Record<PendingTransaction['state'], string>> = {
  open: 'undecided: its process is still running',
  commit: 'committed: the remaining databases will commit',
  abort: 'aborted: the remaining databases will roll back',
  undecided: 'never decided: will roll back',
  'other-store': 'belongs to another store, which holds its decision',
  restored: 'from the original store, which may have decided it after the backup: see --restored',
}

/**
 * `dure database pending`: lists unfinished two-phase transactions. It also queries the databases given on the command
 * line, to find prepared transactions that the store does not know about. `--finish` resolves the transactions where
 * possible.
 */
export async function showPending(
  context: CommandContext,
  named: readonly string[],
  options: PendingOptions,
): Promise<void> {
  if (options.finish && named.length === 0) {
    throw new DureError('invalid', '--finish needs the databases: shop=postgres://… bank=mariadb://…')
  }
  if (options.restored && !options.finish) throw new DureError('invalid', '--restored needs --finish')
  const databases = new Map(named.map((word) => databaseFrom(word, context.shell.env)))
  const found = await withStore(context, options, 'database pending', async (store) => {
    try {
      const problems = new Set<string>()
      const warn = (problem: string): void => {
        if (!problems.has(problem)) say(context, printable(problem))
        problems.add(problem)
      }
      const onMalformed = (error: unknown) => warn(errorText(error))
      const call = { timeoutMs: options.timeoutMs, onMalformed }
      if (options.forget !== undefined)
        await forgetPending(store, options.forget, { timeoutMs: options.timeoutMs })
      const before = await listPending({ store, runtime: nodeTime }, databases, call)
      if (!options.finish) return before
      const onError = (name: string, error: unknown) => warn(`${name}: ${errorText(error)}`)
      await finishPending(store, databases, { ...call, onError })
      if (options.restored) {
        for (const { id } of before.filter(({ state }) => state === 'restored'))
          warn(
            `the backup has no decision for ${id}: rolling it back; check that no other database has committed it`,
          )
        await finishInherited(store, databases, { ...call, onError })
      }
      const left = await listPending({ store, runtime: nodeTime }, databases, call)
      say(context, `finished ${before.length - left.length} of ${before.length}`)
      if (problems.size > 0 && left.length > 0) context.exitCode = exitCodes.unavailable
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

function databaseFrom(word: string, env: NodeJS.ProcessEnv): readonly [string, JoinableDatabase] {
  const [, name, given = ''] = /^([a-z][a-z0-9-]{0,30})=(.+)$/.exec(word) ?? []
  const address = fromEnvironment(given, env)
  if (name === undefined || !(URL.canParse(address) || isWellFormed(address))) {
    throw new DureError(
      'invalid',
      `a database is given as ${described(word)}: write shop=postgres://app@db1/shop`,
    )
  }
  if (/^postgres(ql)?:/.test(address)) return [name, postgres(address)]
  const database = address.startsWith('mysql:') ? mysql : mariadb
  return [name, database(withPassword(address, env.MYSQL_PWD))]
}
