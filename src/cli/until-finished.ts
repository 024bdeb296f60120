import { sleep } from '../blocks/core/block-context.ts'
import { afterChange } from '../foundation/after-change.ts'
import { DureError } from '../foundation/errors.ts'
import { nodeTime } from '../runtime/node/node-time.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { type CommandContext, say } from './command-context.ts'

const POLL_MS = 200
const REPORT_INTERVAL_MS = 10_000
/** How long polls may fail in a row. It is far longer than an election or the restart of a node. */
const OUTAGE_MS_MAX = 30_000

/** What one poll has found: the result, or what the change still waits for. */
export type Poll<Result> = { readonly result: Result } | { readonly awaited: string }

/**
 * Polls until a change that the cluster has already decided is finished, however long that takes. It waits out short
 * outages, and every error says that the change continues. `change` is a noun, such as `split`.
 */
export async function untilFinished<Result>(
  context: CommandContext,
  change: string,
  poll: () => Promise<Poll<Result>>,
  time: Pick<Runtime, 'clock' | 'timer'> = nodeTime,
): Promise<Result> {
  let toldMs = time.clock.monotonicMs()
  let answeredMs = toldMs
  const pollThroughOutage = async (): Promise<Poll<Result>> => {
    try {
      const found = await poll()
      answeredMs = time.clock.monotonicMs()
      return found
    } catch (error) {
      const isTransient = error instanceof DureError && error.retryable
      if (!isTransient || time.clock.monotonicMs() - answeredMs > OUTAGE_MS_MAX) throw error
      return { awaited: 'the cluster to respond' }
    }
  }
  try {
    for (; ; await sleep(time, POLL_MS, context.shell.interrupted)) {
      const found = await pollThroughOutage()
      if ('result' in found) return found.result
      if (time.clock.monotonicMs() - toldMs < REPORT_INTERVAL_MS) continue
      toldMs = time.clock.monotonicMs()
      const notice = `waiting for ${found.awaited}; the ${change} continues after Ctrl-C`
      say(context, context.styles.stderr('quiet', notice))
    }
  } catch (error) {
    throw afterChange(
      error,
      (reason) =>
        `stopped waiting: ${reason}. The ${change} continues in the background, and dure status shows it`,
    )
  }
}
