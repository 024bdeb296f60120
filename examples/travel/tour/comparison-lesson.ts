/** Part 9: one crash interrupts the same trip under two-phase commit, TCC and a saga. */
import { type Method, methods } from '../comparison/agency.ts'
import { RESERVATION_TIMEOUT_MS } from '../comparison/by-tcc.ts'
import { CrashExperiment, type Ending, type Outage } from '../comparison/experiment.ts'
import { providers } from '../comparison/inventory.ts'
import { heading, say, table, wrap } from '../terminal.ts'
import type { Text } from './text-en.ts'

const BULLET = '   - '

export type Result = Outage & Ending

/** What each method's explanation claims. It is printed only if the run has shown all of that. */
const isAsExplained: Record<Method, (result: Result) => boolean> = {
  'two-phase': ({ items, roomSeen, wasJudyAnsweredInOutage, soldToIvan, roomOwner }) =>
    items.hotel === 'locked' &&
    roomSeen === 'free' &&
    !wasJudyAnsweredInOutage &&
    soldToIvan === 0 &&
    roomOwner === 'judy',
  tcc: ({ roomSeen, wasJudyAnsweredInOutage, soldToIvan, roomOwner }) =>
    roomSeen === 'reserved' && wasJudyAnsweredInOutage && soldToIvan === 0 && roomOwner === 'nobody',
  saga: ({ roomSeen, wasJudyAnsweredInOutage, soldToIvan }) =>
    roomSeen === 'sold' && wasJudyAnsweredInOutage && soldToIvan === providers.length,
}

export const explain = ({ comparison, unexpected }: Text, method: Method, result: Result): string =>
  isAsExplained[method](result) ? comparison.why[method] : `${comparison.methods[method]}: ${unexpected}`

function outageTable({ comparison: text }: Text, outages: Record<Method, Outage>): string {
  return table([
    ['', ...methods.map((method) => text.methods[method])],
    ...providers.map((provider) => [
      text.items[provider],
      ...methods.map((method) => text.statuses[outages[method].items[provider]]),
    ]),
  ])
}

export function summaryTable(
  { comparison: text, duration }: Text,
  resultOf: (method: Method) => Result,
): string {
  const row = (label: string, cellOf: (result: Result) => string): string[] => [
    label,
    ...methods.map((method) => cellOf(resultOf(method))),
  ]
  return table([
    ['', ...methods.map((method) => text.methods[method])],
    row(text.rows.held, ({ items }) => text.statuses[items.hotel]),
    row(text.rows.seen, ({ roomSeen }) => text.statuses[roomSeen]),
    row(text.rows.waited, ({ judyWaitedMs }) => duration(judyWaitedMs)),
    row(text.rows.answer, ({ hasJudyRoom }) => (hasJudyRoom ? text.accepted : text.refused)),
    row(text.rows.endedAfter, ({ endedAfterMs }) => duration(endedAfterMs)),
    row(text.rows.sold, ({ soldToIvan }) => text.share(soldToIvan, providers.length)),
    row(text.rows.owner, ({ roomOwner }) => text.owners[roomOwner]),
  ])
}

export async function showComparison(text: Text): Promise<void> {
  const { comparison } = text
  heading(9, comparison.title)
  say(comparison.plan)
  console.log(`${methods.map((method) => wrap(comparison.how[method], BULLET)).join('\n')}\n`)
  await using experiment = await CrashExperiment.start()

  say(comparison.crash)
  const outages = await experiment.crashWhileBooking()
  console.log(`${outageTable(text, outages)}\n`)
  say(comparison.outageLegend)

  say(comparison.recovery(RESERVATION_TIMEOUT_MS))
  const endings = await experiment.askAndRecover()
  const resultOf = (method: Method): Result => ({ ...outages[method], ...endings[method] })
  for (const method of methods) say(explain(text, method, resultOf(method)), BULLET)
  console.log(`${summaryTable(text, resultOf)}\n`)
  say(comparison.summaryLegend)
}
