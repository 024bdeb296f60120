import type { Choice } from './choices.ts'
import type { QuietDay } from './quiet-day.ts'
import type { Rush } from './rush.ts'
import type { Text } from './text-en.ts'

export type Row = Choice & { readonly quiet: QuietDay; readonly rush: Rush }

/** Each finding states what was measured, and gives the reason only if the run showed the expected effect. */
export function findings(rows: readonly Row[], text: Text): string[] {
  const row = (write: Choice['write'], read: Choice['read']): Row =>
    rows.find((each) => each.write === write && each.read === read)!
  const finding = (isExpected: boolean, { seen, why }: { seen: string; why: string }): string =>
    `${seen} ${isExpected ? why : text.unexpected}`

  const inTurn = row('inTurn', 'one').quiet
  const one = row('background', 'one').quiet
  const majority = row('background', 'majority').quiet
  const all = row('background', 'all').quiet
  const strictest = row('inTurn', 'all').rush
  const atOnce = row('logAtOnce', 'all')
  const primary = row('primary', 'leader')
  const waiting = row('logAndWait', 'leader')
  return [
    finding(inTurn.bookingMs > one.bookingMs, text.findings.writeLatency(inTurn, one)),
    finding(
      one.readMs < majority.readMs && majority.readMs < all.readMs,
      text.findings.readLatency(one, majority, all),
    ),
    finding(one.staleReads > 0 && all.staleReads === 0, text.findings.staleReads(one, majority, all)),
    finding(strictest.soldTwice > 0, text.findings.soldTwice(strictest)),
    finding(
      atOnce.quiet.bookingMs < waiting.quiet.bookingMs && atOnce.quiet.staleReads > 0,
      text.findings.atOnce(atOnce.quiet, waiting.quiet),
    ),
    finding(atOnce.rush.refusedLater > 0 && atOnce.rush.soldTwice === 0, text.findings.accepted(atOnce.rush)),
    finding(
      primary.rush.soldTwice === 0 && waiting.rush.soldTwice === 0,
      text.findings.safe(primary.rush, waiting.rush),
    ),
  ]
}
