import { randomBytes } from 'node:crypto'
import { text } from '../../foundation/bytes.ts'
import { tokenOf, userOfToken } from '../../foundation/caller.ts'
import { DureError } from '../../foundation/errors.ts'
import { checkResourceName } from '../../foundation/resource-name.ts'
import {
  decodeUser,
  encodeUser,
  type RedactedUser,
  redactUser,
  USERS,
  type User,
  type UserLimits,
  userKey,
} from '../../ports/access/user.ts'
import type { KeyValueStore, Stored } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { Version } from '../../ports/key-value/version.ts'
import { fingerprintOf } from '../../runtime/node/network/fingerprint.ts'
import { printable } from '../../terminal/style.ts'
import { renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, withOperatorStore, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { confirmOnNodes, warnUnconfirmed } from './confirm-on-nodes.ts'

/** The roles and limits of a user, as given on the command line. Limits apply per node, and 0 means unlimited. */
export interface UserOptions {
  readonly role: readonly string[]
  readonly perSecond?: number
  readonly bytesPerSecond?: number
  readonly watches?: number
  readonly connections?: number
}

function wanted(given: UserOptions, before?: User): Pick<User, 'roles' | keyof UserLimits> {
  const limit = (wanted: number | undefined, now: number | undefined) => (wanted ?? now) || undefined
  return {
    roles: given.role.length > 0 ? given.role : (before?.roles ?? []),
    requestsPerSecond: limit(given.perSecond, before?.requestsPerSecond),
    bytesPerSecond: limit(given.bytesPerSecond, before?.bytesPerSecond),
    watches: limit(given.watches, before?.watches),
    connections: limit(given.connections, before?.connections),
  }
}

/** Adds a user and prints the user's token. Only a fingerprint of the token is stored. */
export function addUser(
  context: CommandContext,
  name: string,
  given: UserOptions,
  options: GlobalOptions,
): Promise<void> {
  return change(context, name, options, (found) => {
    if (found !== undefined) {
      const advice = `use dure user change ${name} to change its roles, or dure user renew ${name} for a new token`
      throw new DureError('invalid', `the user ${name} already exists: ${advice}`)
    }
    return withToken(name, { createdMs: Date.now(), ...wanted(given) })
  })
}

/** Issues a new token and revokes the old one. */
export const renewToken = (context: CommandContext, name: string, options: GlobalOptions): Promise<void> =>
  change(context, name, options, (found) => withToken(name, existing(name, found)))

/** Changes only the roles or limits that are given. */
export const changeUser = (
  context: CommandContext,
  name: string,
  given: UserOptions,
  options: GlobalOptions,
): Promise<void> =>
  change(context, name, options, (found) => ({
    user: { ...existing(name, found), ...wanted(given, existing(name, found)) },
  }))

export const removeUser = (context: CommandContext, name: string, options: GlobalOptions): Promise<void> =>
  withOperatorStore(context, options, 'user remove', async (store) => {
    await writeUser(context, store, { name }, options, async () => {
      const operations = [{ kind: 'delete', key: userKey(name) }] as const
      const result = await store.commit({ operations }, { timeoutMs: options.timeoutMs })
      if (!result.committed || !result.existed[0]) throw unknown(name)
      return result
    })
    say(context, `${context.styles.stderr('good', 'removed')}  ${name}: its connections are being closed`)
  })

export const listUsers = (context: CommandContext, options: GlobalOptions): Promise<void> =>
  withOperatorStore(context, options, 'user list', async (store) => {
    const users: (RedactedUser & { readonly name: string })[] = []
    const all = prefixRange(userKey('a').subarray(0, USERS.length))
    for await (const { key, value } of store.range(all, { timeoutMs: options.timeoutMs })) {
      const user = decodeUser(value)
      if (user !== undefined) users.push({ name: text(key).slice(USERS.length), ...redactUser(user) })
    }
    if (options.json) {
      for (const user of users) await writeJson(context, user)
      return
    }
    if (users.length === 0) return say(context, 'there are no users: dure user add NAME --role ROLE adds one')
    const titles = ['USER', 'SINCE', 'REQUESTS/S', 'BYTES/S', 'WATCHES', 'CONNECTIONS', 'ROLES']
    const columns = titles.map((title) => ({ title, align: 'left' as const }))
    const rows = users.map(({ name, roles, createdMs, ...limits }) =>
      [
        name,
        new Date(createdMs).toISOString().slice(0, 10),
        String(limits.requestsPerSecond ?? 'any'),
        String(limits.bytesPerSecond ?? 'any'),
        String(limits.watches ?? 'any'),
        String(limits.connections ?? 'any'),
        roles.map(printable).join(' '),
      ].map((text) => ({ text })),
    )
    await writeData(context, renderTable(columns, rows, context.styles.stdout))
  })

interface Changed {
  readonly user: User
  /** The new token, which is printed only once. */
  readonly token?: string
}

/** Generates a random token for a user, with its fingerprint. Throws `invalid` if the user name is not valid. */
export function newToken(name: string): { readonly token: string; readonly fingerprint: string } {
  checkResourceName('user', name)
  const token = tokenOf(name, randomBytes(32).toString('base64url'))
  return { token, fingerprint: fingerprintOf(token) }
}

function withToken(name: string, user: Omit<User, 'fingerprint'>): Changed {
  const { token, fingerprint } = newToken(name)
  return { user: { ...user, fingerprint }, token }
}

function change(
  context: CommandContext,
  name: string,
  options: GlobalOptions,
  decide: (found: User | undefined) => Changed,
): Promise<void> {
  return withOperatorStore(context, options, 'user', async (store) => {
    const { timeoutMs } = options
    const key = userKey(name)
    const found = await store.get(key, { timeoutMs })
    const { user, token } = decide(userIn(found))
    const secret = user.secret ?? randomBytes(32).toString('hex')
    await writeUser(context, store, { name, token }, options, () =>
      store.put(key, encodeUser({ ...user, secret }), { ifVersion: found.version, timeoutMs }),
    )
    await printUser(context, { name, roles: user.roles, token }, options)
  })
}

/** Stores a change to a user. Returns once all nodes have applied it, or after warning about those that have not. */
async function writeUser(
  context: CommandContext,
  store: KeyValueStore,
  { name, token }: { readonly name: string; readonly token?: string | undefined },
  options: GlobalOptions,
  write: () => Promise<{ readonly version: Version }>,
): Promise<void> {
  const isCaller = userOfToken(context.shell.env.DURE_USER_TOKEN ?? '') === name
  const written = await write().catch((error: unknown) => {
    // A user who changes their own account is disconnected before the response arrives, and the retry is refused as
    // `forbidden`. Tolerate that error, because the user must still see their new token.
    const isShutOut = error instanceof DureError && error.code === 'forbidden' && error.outcome === 'unknown'
    if (!isShutOut || !isCaller) throw error
    return undefined
  })
  if (store.guarantees.engine !== 'remote') return
  const evidence = isCaller && token !== undefined ? { token } : written
  if (evidence === undefined) warnUnconfirmed(context, 'the nodes, because your own access has changed')
  else await confirmOnNodes(context, options, evidence)
}

export async function printUser(
  context: CommandContext,
  { name, roles, token }: Pick<User, 'roles'> & { readonly name: string; readonly token: string | undefined },
  { json }: GlobalOptions,
): Promise<void> {
  if (json) return writeJson(context, { name, roles, ...(token !== undefined && { token }) })
  const { stderr } = context.styles
  say(context, `${stderr('good', 'user')}  ${name}: ${roles.join(' ') || 'no roles yet'}`)
  if (token === undefined) return
  say(
    context,
    'This token is shown only once. Pass it to open({ connect, token }), or set DURE_USER_TOKEN for the CLI:',
  )
  await writeData(context, `${token}\n`)
}

const userIn = (stored: Stored): User | undefined => (stored.exists ? decodeUser(stored.value) : undefined)

function existing(name: string, found: User | undefined): User {
  if (found === undefined) throw unknown(name)
  return found
}

const unknown = (name: string): DureError =>
  new DureError('invalid', `there is no user ${name}: see dure user list`)
