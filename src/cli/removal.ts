import { hasClusterLostMajority, isCatchingUp, isHandingOver } from '../cluster/wire/peer-errors.ts'
import { DureError } from '../foundation/errors.ts'
import { describeLoss, OPERATOR_NEEDED_MS, type Removal } from '../ports/cluster/node-removal.ts'
import { printable } from '../terminal/style.ts'
import { type CommandContext, say } from './command-context.ts'

const NOTICE_EVERY_MS = 10_000
/** A membership change fails after this many consecutive attempts that report no progress. */
const STALLS_MAX = 3

export const sayWarning = (context: CommandContext, text: string): void =>
  say(context, `${context.styles.stderr('warn', 'warning')}  ${printable(text)}`)

/** What a command can wait for: whether an error reports progress, and the notice for the user. */
const waits = {
  handover: {
    isProgress: isHandingOver,
    notice: 'hand over its keyspaces; the handover continues after Ctrl-C',
  },
  'catch-up': { isProgress: isCatchingUp, notice: 'catch up; after Ctrl-C, repeat the command to continue' },
} as const
type Wait = keyof typeof waits

/** Returns a function to call repeatedly while waiting for `node`. It prints a line at most every ten seconds. */
function waitingNotice(context: CommandContext, node: number, wait: Wait): () => void {
  let saidMs = performance.now()
  return () => {
    if (performance.now() - saidMs < NOTICE_EVERY_MS) return
    saidMs = performance.now()
    say(context, context.styles.stderr('quiet', `waiting for node ${node} to ${waits[wait].notice}`))
  }
}

/** Retries a membership change for as long as it times out because the node's data is still being copied. */
export async function whileCopying<Result>(
  context: CommandContext,
  node: number,
  wait: Wait,
  change: () => Promise<Result>,
): Promise<Result> {
  const sayWaiting = waitingNotice(context, node, wait)
  let hasStarted = false
  // An attempt ends with the last response before its timeout. That may be any transient error, such as a leadership
  // transfer, although the change is making progress.
  for (let stalls = 0; ; sayWaiting()) {
    try {
      return await change()
    } catch (error) {
      if (!(error instanceof DureError && (error.retryable || error.code === 'timeout'))) throw error
      stalls = waits[wait].isProgress(error.message) ? 0 : stalls + 1
      hasStarted ||= stalls === 0
      if (stalls === STALLS_MAX || error.retryAfterMs === OPERATOR_NEEDED_MS) throw error
      // The cluster has not recorded that the node was up. If it died now, a retry would accept the loss of its data.
      if (!hasStarted && hasClusterLostMajority(error.message)) throw error
    }
    context.shell.interrupted.throwIfAborted()
  }
}

export function sayRemoval(context: CommandContext, node: number, { lost, weakened }: Removal): void {
  if (lost === null) {
    sayWarning(context, `the cluster has no record of whether node ${node} held the only replica of any data`)
  }
  for (const loss of lost ?? []) {
    say(context, `${context.styles.stderr('bad', 'lost')}     ${printable(describeLoss(loss))}`)
  }
  for (const { warning } of weakened) sayWarning(context, warning)
}
