import { DureError } from '../foundation/errors.ts'
import {
  describeLoss,
  OPERATOR_NEEDED_MS,
  type Removal,
  STILL_HANDING_OVER,
} from '../ports/cluster/node-removal.ts'
import { printable } from '../terminal/style.ts'
import { type CommandContext, say } from './command-context.ts'

const NOTICE_EVERY_MS = 10_000
/** A removal fails after this many consecutive attempts that report no handover in progress. */
const STALLS_MAX = 3

export const sayWarning = (context: CommandContext, text: string): void =>
  say(context, `${context.styles.stderr('warn', 'warning')}  ${printable(text)}`)

/**
 * Returns a function to call repeatedly while `node` hands over its data to other nodes. The function prints a progress
 * line at most every ten seconds.
 */
export function waitingNotice(context: CommandContext, node: number): () => void {
  let saidMs = performance.now()
  return () => {
    if (performance.now() - saidMs < NOTICE_EVERY_MS) return
    saidMs = performance.now()
    const text = `waiting for node ${node} to hand over its keyspaces; the handover continues after Ctrl-C`
    say(context, context.styles.stderr('quiet', text))
  }
}

/** Retries a member removal for as long as it times out because the node is still handing over its data. */
export async function whileHandingOver(
  context: CommandContext,
  node: number,
  remove: () => Promise<Removal>,
): Promise<Removal> {
  const sayWaiting = waitingNotice(context, node)
  // An attempt ends with the last response before its timeout. That may be any transient error, such as a leadership
  // transfer, although the removal is making progress.
  for (let stalls = 0; ; sayWaiting()) {
    try {
      return await remove()
    } catch (error) {
      if (!(error instanceof DureError && (error.retryable || error.code === 'timeout'))) throw error
      stalls = error.message.includes(STILL_HANDING_OVER) ? 0 : stalls + 1
      if (stalls === STALLS_MAX || error.retryAfterMs === OPERATOR_NEEDED_MS) throw error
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
