import { setTimeout as sleep } from 'node:timers/promises'
import type { NodeStatus } from '../../engines/embedded/status.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Version } from '../../ports/key-value/version.ts'
import { type CommandContext, say } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { withMembers } from '../with-members.ts'

const WAIT_MS_MAX = 2_000
const POLL_MS = 20

/** Waits until every member has applied a change of a user, and warns about those that have not. */
export async function confirmOnNodes(
  context: CommandContext,
  options: GlobalOptions,
  version: Version,
): Promise<void> {
  const deadlineMs = performance.now() + Math.min(options.timeoutMs, WAIT_MS_MAX)
  const statusOf = (address?: string): Promise<NodeStatus | undefined> =>
    withMembers(
      context,
      options,
      'user',
      (members) => members.status<NodeStatus>({ timeoutMs: deadlineMs - performance.now() }),
      address,
    ).catch((error: unknown) => {
      if (error instanceof DureError) return undefined
      throw error
    })
  const confirms = async (address: string): Promise<boolean> => {
    for (;;) {
      const status = await statusOf(address)
      if (status === undefined) return false
      if (status.applied_index >= version) return true
      await sleep(POLL_MS)
    }
  }
  const members = (await statusOf())?.members
  if (members === undefined) return warnUnconfirmed(context, 'the nodes')
  const confirmed = await Promise.all(members.map(({ peer_address }) => confirms(peer_address)))
  const late = members.filter((_, i) => !confirmed[i]).map(({ node_id }) => `node ${node_id}`)
  if (late.length > 0) warnUnconfirmed(context, late.join(', '))
}

export function warnUnconfirmed(context: CommandContext, who: string): void {
  const meaning =
    'A node that is cut off goes by the old roles and tokens until it catches up: stop it if that matters'
  say(context, `${context.styles.stderr('warn', 'not confirmed')} by ${who}. ${meaning}`)
}
