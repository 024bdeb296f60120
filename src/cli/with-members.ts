import type { MembersClient } from '../cluster/client/members-client.ts'
import { userOfToken } from '../foundation/caller.ts'
import { withoutCertificates } from '../foundation/clear-text.ts'
import { DureError } from '../foundation/errors.ts'
import { requireRunning } from './cluster/require-running.ts'
import type { CommandContext } from './command-context.ts'
import { type GlobalOptions, storeAddresses } from './options.ts'

interface MembersOptions {
  /** Sends requests only to this node. */
  readonly address?: string | undefined
  /** The user's token (default: `DURE_USER_TOKEN`). */
  readonly token?: string | undefined
}

/** Calls `run` with a membership client for the cluster that the options select. */
export async function withMembers<Result>(
  { shell }: CommandContext,
  options: GlobalOptions,
  command: string,
  run: (members: MembersClient) => Promise<Result>,
  { address, token = shell.env.DURE_USER_TOKEN }: MembersOptions = {},
): Promise<Result> {
  const { connectMembers } = await import('../cluster/client/remote/connect-members.ts')
  const target = storeAddresses(options, command)
  if (token && target.tls !== undefined && userOfToken(token) === undefined) {
    throw new DureError(
      'invalid',
      'DURE_USER_TOKEN is not a token: copy the complete output of dure user add',
    )
  }
  await requireRunning(options, command)
  const members = await connectMembers({
    tls: withoutCertificates(shell.env),
    ...target,
    ...(address !== undefined && { addresses: [address], pinned: true }),
    token,
  })
  try {
    return await run(members)
  } finally {
    await members.close()
  }
}
