import { schemasOf } from '../../engines/postgres/schema/store-schemas.ts'
import { movesToBalance, type PlannedMove } from '../../engines/postgres/stores/balance.ts'
import { checkMove } from '../../engines/postgres/stores/checks/check-move.ts'
import type { Side } from '../../engines/postgres/stores/checks/obstacles.ts'
import { obstaclesOfOldCopy, readStoreStatus } from '../../engines/postgres/stores/lineage.ts'
import { Mover } from '../../engines/postgres/stores/move-store.ts'
import { messageOf } from '../../foundation/error-details.ts'
import { DureError } from '../../foundation/errors.ts'
import { counted } from '../../foundation/text/counted.ts'
import { described } from '../../foundation/text/described.ts'
import { redactArgument } from '../../foundation/text/redact.ts'
import type { CommandContext } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { type FoundStores, findStores, requireStore } from './find-stores.ts'
import { MoveReport } from './move-report.ts'
import { type StoreServers, serversOf } from './servers.ts'

const CHECK_MS = 30_000

interface MoveFlags extends GlobalOptions {
  readonly acceptDifferences?: boolean
}

interface RebalanceOptions extends MoveFlags {
  readonly without?: readonly string[]
  readonly dryRun?: boolean
}

/** Implements `dure stores move`. */
export async function moveStore(
  context: CommandContext,
  store: number,
  server: string,
  options: MoveFlags,
): Promise<void> {
  const named = serversOf(context.shell.env, options, 'stores move')
  requireServer(named, server)
  await using found = await findStores(named)
  requireStore(found, store)
  using report = new MoveReport(context, options)
  const moved = await new Mover(found.directory, report.warn).move(store, server, report.moveOptions())
  await (moved === undefined ? report.unchanged(store, server) : report.moved(moved))
}

/** Implements `dure stores rebalance`. Unlike `Stores.rebalance`, it reports each move as soon as that has ended. */
export async function rebalanceStores(context: CommandContext, options: RebalanceOptions): Promise<void> {
  const { without = [], dryRun } = options
  const named = serversOf(context.shell.env, options, 'stores rebalance')
  for (const server of without) requireServer(named, server)
  const servers = Object.keys(named.servers)
    .filter((server) => !without.includes(server))
    .sort()
  if (servers.length === 0) throw new DureError('invalid', '--without names every server: leave at least one')
  await using found = await findStores(named)
  using report = new MoveReport(context, options)
  const mover = new Mover(found.directory, report.warn)
  const homes = dryRun ? await currentHomes(found) : await mover.settleAll(found.count, report.moveOptions())
  for (const [store, home] of homes.entries())
    if (!dryRun && found.survey.statusOf(store).state === 'moving') report.reopened(store, home)

  const moves = movesToBalance(homes, servers)
  // A plan that cannot be completed would pause stores for little gain.
  const silent = moves.find(({ to }) => found.survey.silentServers.includes(to))?.to
  if (silent !== undefined) {
    const advice = `start it, or add --without ${silent}. No store was moved`
    throw new DureError('unavailable', `${found.survey.problemOf(silent)}: ${advice}`, { retryable: true })
  }
  if (dryRun && moves.length > 0) {
    // Scripts take each line of the JSON for a move.
    if (!options.json) for (const move of moves) await previewMove(found, move, report)
    return report.planned(moves)
  }
  for (const [index, { store, to }] of moves.entries()) {
    const moved = await mover.move(store, to, report.moveOptions(` (${index + 1} of ${moves.length})`))
    if (moved !== undefined) await report.moved(moved)
  }
  const result = `${counted(found.count, 'store')} on ${counted(servers.length, 'server')}`
  report.balanced(
    `${result}, ${moves.length === 0 ? 'with nothing to move' : `after ${counted(moves.length, 'move')}`}`,
  )
}

/** Runs the checks of a move that change nothing. */
async function previewMove(
  { survey, schema }: FoundStores,
  { store, from, to }: PlannedMove,
  report: MoveReport,
): Promise<void> {
  const sideOf = (server: string): Side => {
    const { host } = survey.answers.get(server)!
    return { host, query: host.runner(CHECK_MS) }
  }
  try {
    const { obstacles, differences, warnings } = await checkMove(
      sideOf(from),
      sideOf(to),
      schemasOf(schema, store),
    )
    for (const text of [...obstacles, ...(await obstaclesOfOldCopy(survey, store, to))])
      report.line('bad', 'refused', `store ${store} to ${to}: ${text}`)
    for (const text of differences) report.differs(text, { needsAcceptance: true })
    for (const text of warnings) report.differs(text)
  } catch (error) {
    report.line('warn', 'warning', `the move of store ${store} could not be checked: ${messageOf(error)}`)
  }
}

/** A plan needs the server of every store. That of a store that is moving is not decided yet. */
async function currentHomes({ survey, count }: FoundStores): Promise<string[]> {
  const { stores } = survey.status(count)
  const troubled = stores.find(({ problem }) => problem !== undefined)
  if (troubled === undefined) return stores.map(({ server }) => server!)
  const { problem } = await readStoreStatus(survey, troubled.number)
  throw new DureError('unavailable', `the moves cannot be planned, because ${problem}`, { retryable: true })
}

export function requireServer({ servers }: StoreServers, server: string): void {
  if (Object.hasOwn(servers, server)) return
  const advice = `use one of ${Object.keys(servers).sort().join(', ')}, or add it to --server or DURE_POSTGRES_SERVERS`
  throw new DureError('invalid', `no server is named ${described(redactArgument(server))}: ${advice}`)
}
