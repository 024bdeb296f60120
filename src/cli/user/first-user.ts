import { writeFileSync } from 'node:fs'
import { DureError } from '../../foundation/errors.ts'
import type { FirstUser } from '../../server/process/first-user.ts'
import { type CommandContext, say } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { newToken, printUser } from './manage-users.ts'

const roles = ['administrator']

/**
 * Creates and prints a token for the first user of a new cluster. Writes the token's fingerprint to a file, which the
 * nodes use to recognize the token.
 */
export async function writeFirstUser(
  context: CommandContext,
  name: string,
  path: string,
  options: GlobalOptions,
): Promise<void> {
  const { token, fingerprint } = newToken(name)
  try {
    writeFileSync(path, `${JSON.stringify({ name, fingerprint } satisfies FirstUser)}\n`, { flag: 'wx' })
  } catch (cause) {
    const message = `cannot write ${path} (${(cause as Error).message}): name a new file with --out`
    throw new DureError('invalid', message, { cause })
  }
  say(context, `${context.styles.stderr('good', 'wrote')} ${path}: start a node with --first-user ${path}`)
  await printUser(context, { name, roles, token }, options)
}

/** Adds the first user to a cluster that `dure up` has started, and prints its token. */
export async function startWithFirstUser(
  context: CommandContext,
  name: string,
  addresses: readonly string[],
  options: GlobalOptions,
): Promise<void> {
  const { addFirstUser } = await import('../../server/process/first-user.ts')
  const { connectRemote } = await import('../../cluster/client/remote/connect-remote.ts')
  const { token, fingerprint } = newToken(name)
  await using store = await connectRemote({ addresses, anyFormat: true })
  if (await addFirstUser(store, { name, fingerprint }))
    await printUser(context, { name, roles, token }, options)
  else say(context, 'The first user already exists: see dure user list')
}
