import { compareBytes, text, utf8 } from '../../../foundation/bytes.ts'
import type { Caller, ForwardedCaller } from '../../../foundation/caller.ts'
import type { GroupId, LeaseId } from '../../../foundation/ids.ts'
import { missingRangeRole, missingRole } from '../../../ports/access/missing-role.ts'
import { type Access, allows, type Permission } from '../../../ports/access/permission.ts'
import { type ClusterOperation, operations, type Role } from '../../../ports/access/role.ts'
import { errorResponse } from '../../client/error-response.ts'
import { isKeepLeases } from '../../wire/command/codec.ts'
import type { ErrorResponse, Request, Response } from '../../wire/envelope/envelope.ts'
import { isShareRow } from '../replication/partitions/lease-shares.ts'
import type { KnownUser, Users } from '../state-machine/catalog/users.ts'
import { isEventAppend, type LocalRows, replayPublication } from './append-only-access.ts'
import type { RequiredPermission } from './permission.ts'
import { permissionsForCommand, requiredPermissions } from './required-permissions.ts'
import { requestBytes, responseBytes } from './size-bytes.ts'
import { type Held, UsageTracker, type UserStatistics } from './usage-tracker.ts'
import {
  type DecryptedRequest,
  decryptRequestIds,
  encryptResponseIds,
  UserIdCipher,
} from './user-id-cipher.ts'
import { UserKeyScope } from './user-key-scope.ts'

/**
 * The name that the audit log uses for a caller with unrestricted access: one that has the client certificate or
 * connects from a node's own machine.
 */
export const ADMINISTRATOR = 'an administrator'

const PLUS = 0x2b

/**
 * How far a session id may be ahead of this node's log before it is refused as forged. A session's id is the log index
 * at which it was opened, and the margin allows for this node lagging behind the leader.
 */
const ENTRIES_BEHIND_MAX = 1_000_000

export interface AuthorizerDependencies extends LocalRows {
  readonly users: Users
  readonly keysOf: (lease: LeaseId) => Iterable<Uint8Array>
  /**
   * The highest session id that this node knows can exist for a replication group, used to detect forged ids. A
   * session's id is the log index at which it was opened. Returns Infinity for a group that opens sessions in its own
   * log, because such a group rejects unknown ids itself.
   */
  readonly sessionsUpTo: (group: GroupId) => number
  readonly nowMs: () => number
}

/** Isolates one user's sessions, leases and idempotency keys from those of other users. */
interface UserScope {
  readonly cipher: UserIdCipher
  readonly keys: UserKeyScope
}

/** Authorizes users' requests. Every external request passes through it, whichever interface it arrives on. */
export class Authorizer {
  readonly #users: Users
  readonly #dependencies: AuthorizerDependencies
  readonly #usage: UsageTracker
  readonly #scopes = new WeakMap<KnownUser, UserScope>()

  /** Called for refused requests, and for changes to the cluster or its users. */
  audit: (who: string, what: string, served: boolean) => void = () => {}

  constructor(dependencies: AuthorizerDependencies) {
    const { users, nowMs } = dependencies
    this.#dependencies = dependencies
    this.#users = users
    this.#usage = new UsageTracker(nowMs)
    users.onChange = (name) => this.#usage.endAll(name)
  }

  /** The usage of each user. */
  get statistics(): readonly UserStatistics[] {
    return this.#usage.statistics
  }

  /** Audits a request from a caller with unrestricted access. */
  auditAdministrator(request: Request): void {
    if (request.kind !== 'member' && (request.kind !== 'command' || !mentionsSystemRow(request.command)))
      return
    for (const permission of requiredPermissions(request))
      if (isAudited(permission)) this.audit(ADMINISTRATOR, describePermission(permission), true)
  }

  /**
   * Authorizes a user's request. Returns the request with the user's encrypted session and lease ids replaced by real
   * ones, or the response that refuses it. Other users' sessions and leases appear not to exist (`user-id-cipher.ts`).
   */
  admit(caller: Caller, request: Request, group: GroupId): Request | Response {
    const isRenewal = request.kind === 'command' && isKeepLeases(request.command)
    const kind = isRenewal ? 'keep-leases' : request.kind === 'watch' ? 'watch' : 'other'
    let decrypted: DecryptedRequest = { request, session: 0 }
    const permissions = (): readonly RequiredPermission[] => {
      const { cipher, keys } = this.#scopeOf(this.#users.find(caller)!)
      decrypted = decryptRequestIds(request, cipher, keys)
      return decrypted.command === undefined
        ? requiredPermissions(decrypted.request)
        : permissionsForCommand(decrypted.command)
    }
    const refusal = this.#refusalOf(caller, permissions, kind)
    if (refusal !== undefined) return refusal
    this.countBytes(caller, requestBytes(request))
    // Refuse a session id that is too high to have been issued. Primary-replica keyspaces use sessions that the system
    // group opened, so they cannot recognize a forged id and would start a session for it.
    const isOpened = decrypted.session <= this.#dependencies.sessionsUpTo(group) + ENTRIES_BEHIND_MAX
    return isOpened ? decrypted.request : { status: 'command', result: { kind: 'session-expired' } }
  }

  /** Returns the refusal of a request, or undefined if it is allowed. */
  refusalOf(caller: Caller, request: Request, group: GroupId): ErrorResponse | undefined {
    const admitted = this.admit(caller, request, group)
    return 'status' in admitted && admitted.status === 'error' ? admitted : undefined
  }

  /** Returns the caller's identity, to attach to a request that is forwarded to another node. */
  forwardedCaller(caller: Caller): ForwardedCaller {
    return { ...caller, admittedAt: this.#dependencies.appliedIndex() }
  }

  /**
   * Rechecks the permissions of a request that another node has authorized and forwarded. It does so only if this node
   * has applied more of the log, and so might know of a role change. The other node has already counted and audited the
   * request.
   */
  refusalOfForwarded(caller: ForwardedCaller, request: Request): ErrorResponse | undefined {
    if (this.#dependencies.appliedIndex() <= caller.admittedAt) return undefined
    const user = this.#users.find(caller)
    if (user === undefined) return this.#refuseUnknownUser(caller)
    return this.#refusalByRoles(user, requiredPermissions(request))
  }

  /**
   * Encrypts the session and lease ids in a response for the user, and counts the response's bytes against the user's
   * limit. `request` is the request as `admit` returned it.
   */
  mapResponse(caller: Caller, response: Response, request?: Request): Response {
    const user = this.#users.find(caller)
    if (user === undefined) return response
    this.#usage.move(caller.name, user.limits, responseBytes(response))
    const mayRead = (sequence: Uint8Array) =>
      isAdministrator(user) || covers(user.roles, sequence, undefined, 'read')
    const replayed = request && replayPublication(this.#dependencies, request, response, mayRead)
    return replayed ?? encryptResponseIds(response, this.#scopeOf(user).cipher)
  }

  /** Authorizes an HTTP operation that does not go through the store. Returns undefined if it is allowed. */
  refusalToOperate(caller: Caller, operation: ClusterOperation): ErrorResponse | undefined {
    return this.#refusalOf(caller, () => [{ kind: 'operate', operation }], 'other')
  }

  /** Authorizes reading a copy of some rows that is kept outside the store. Returns undefined if it is allowed. */
  refusalToRead(caller: Caller, { from, to }: Pick<Permission, 'from' | 'to'>): ErrorResponse | undefined {
    return this.#refusalOf(caller, () => [{ kind: 'list', from, to }], 'other')
  }

  /** Whether a role of the caller grants the operation. This check is neither rate-limited nor audited. */
  mayOperate(caller: Caller, operation: ClusterOperation): boolean {
    const user = this.#users.find(caller)
    return user !== undefined && this.#isMet({ kind: 'operate', operation }, user)
  }

  /** Counts the bytes of keys and values that a user sent or received. */
  countBytes(caller: Caller, bytes: number): void {
    const user = this.#users.find(caller)
    if (user !== undefined) this.#usage.move(caller.name, user.limits, bytes)
  }

  /** How long to wait before sending more data to the user, to stay within the user's byte rate limit. */
  waitMs(caller: Caller): number {
    const user = this.#users.find(caller)
    return user === undefined ? 0 : this.#usage.waitMs(caller.name, user.limits)
  }

  /**
   * Registers a user's connection or watch, so that it counts against the user's limits until `release`, and is ended
   * if the user's account changes. Returns a refusal if it is not allowed.
   */
  hold(caller: Caller, by: unknown, held: Held): ErrorResponse | undefined {
    const user = this.#users.find(caller)
    if (user === undefined) return errorResponse('forbidden', this.whyUnknown(caller)!)
    return this.#usage.hold(caller.name, user.limits, by, held)
  }

  holds({ name }: Caller, by: unknown): boolean {
    return this.#usage.holds(name, by)
  }

  release({ name }: Caller, by: unknown): void {
    this.#usage.release(name, by)
  }

  /** Explains why a caller is not a known user. Returns undefined for a known user. */
  whyUnknown(caller: Caller): string | undefined {
    if (this.#users.find(caller) !== undefined) return undefined
    const { name, fingerprint } = caller
    const found =
      fingerprint === undefined
        ? `the user ${name} does not exist`
        : `the token of ${name} is unknown or no longer valid`
    return `${found}: ask an administrator for a new one (dure user renew ${name})`
  }

  #scopeOf(user: KnownUser): UserScope {
    return this.#scopes.getOrInsertComputed(user, () => ({
      cipher: new UserIdCipher(user.secret),
      keys: new UserKeyScope(user.name),
    }))
  }

  #refusalOf(
    caller: Caller,
    permissions: () => readonly RequiredPermission[],
    kind: Parameters<UsageTracker['ask']>[2],
  ): ErrorResponse | undefined {
    const { name } = caller
    const user = this.#users.find(caller)
    if (user === undefined) return this.#refuseUnknownUser(caller)
    const tooMuch = this.#usage.ask(name, user.limits, kind)
    if (tooMuch !== undefined) return tooMuch
    const needed = permissions()
    const refusal = this.#refusalByRoles(user, needed)
    if (refusal !== undefined) return refusal
    for (const permission of needed)
      if (isAudited(permission)) this.audit(name, describePermission(permission), true)
    return undefined
  }

  #refuseUnknownUser(caller: Caller): ErrorResponse {
    this.audit(caller.name, 'come in', false)
    return errorResponse('forbidden', this.whyUnknown(caller)!)
  }

  #refusalByRoles(user: KnownUser, permissions: readonly RequiredPermission[]): ErrorResponse | undefined {
    const { name } = user
    if (isAdministrator(user)) return undefined
    const permission = permissions.find((one) => !this.#isMet(one, user))
    if (permission === undefined) return undefined
    this.audit(name, describePermission(permission), false)
    const message = `${name} may not ${describePermission(permission)}: an administrator can give it a role for that (${adviceFor(name, permission)})`
    return errorResponse('forbidden', message)
  }

  /**
   * Whether the key is an internal row that this user may access without an explicit role. Any user with some write
   * access may access two kinds of row: the stored results of their own idempotent transactions, and a worker process's
   * fencing row, which is protected only by its random name.
   */
  #isBookkeeping(key: Uint8Array, user: KnownUser): boolean {
    return (
      key[0] === PLUS &&
      (this.#scopeOf(user).keys.isResult(key) || isProcessGuard(key)) &&
      user.roles.some(({ permissions }) => permissions.some(({ access }) => access === 'write'))
    )
  }

  #isMet(permission: RequiredPermission, user: KnownUser): boolean {
    const { roles } = user
    switch (permission.kind) {
      case 'write':
        return (
          // Internal bookkeeping rows (transaction results and fencing rows) can be written without an explicit role.
          // This exemption excludes range writes other than appends, because a range could start at such a row and
          // extend over any other keys.
          ((permission.to === undefined || permission.append !== undefined) &&
            this.#isBookkeeping(permission.key, user)) ||
          covers(roles, permission.key, permission.to, 'write') ||
          (permission.append !== undefined &&
            covers(roles, permission.key, permission.to, 'append') &&
            isEventAppend(permission.append))
        )
      case 'read':
        return (
          isProcessGuard(permission.key) ||
          this.#isBookkeeping(permission.key, user) ||
          covers(roles, permission.key, undefined, 'read')
        )
      case 'list':
      case 'watch':
        return (
          (isOneKey(permission) && this.#isBookkeeping(permission.from, user)) ||
          covers(roles, permission.from, permission.to, permission.kind === 'list' ? 'read' : 'watch')
        )
      case 'lease':
        return [...this.#dependencies.keysOf(permission.lease)].every(
          (key) => isShareRow(key) || this.#isMet({ kind: 'write', key }, user),
        )
      case 'operate':
        return roles.some(({ operates }) => operates?.includes(permission.operation))
      case 'administer':
        return false
    }
  }
}

/** Keyspace settings and partition maps, which every client needs to read. */
const publicRows: { readonly permissions: readonly Permission[] } = {
  permissions: ['+keyspace', '+partitions', '+pause'].map((space) => ({
    from: utf8(`${space}\0`),
    to: utf8(`${space}\x01`),
    access: 'read',
  })),
}

function covers(
  roles: readonly Role[],
  from: Uint8Array,
  to: Uint8Array | undefined,
  access: Access,
): boolean {
  return [publicRows, ...roles].some(({ permissions }) =>
    permissions.some((permission) => allows(permission, access, from, to)),
  )
}

/** Whether a range can hold at most one key. */
const isOneKey = ({ from, to }: { readonly from: Uint8Array; readonly to: Uint8Array }): boolean =>
  to.length === from.length + 1 && to.at(-1) === 0 && compareBytes(to.subarray(0, -1), from) === 0

/**
 * Whether the key is a worker process's fencing row, which shows that the worker is alive. Every user may read these
 * rows by key, and `dure.health()` relies on that for its probe read.
 */
const isProcessGuard = (key: Uint8Array): boolean => key[0] === PLUS && /^\+session\0./s.test(text(key))

const isAdministrator = ({ roles }: KnownUser): boolean => roles.some((role) => role.administers)

/** Matches the keys of the rows that configure the cluster: users, keyspace settings and partition maps. */
const SYSTEM_ROWS = /^\+(user|keyspace|partitions)\0/

/**
 * Whether an encoded command may write a user, keyspace settings or a partition map, and so may need auditing. It
 * searches the bytes without decoding them, because it runs for every write of an administrator.
 */
function mentionsSystemRow(command: Uint8Array): boolean {
  if (command.length > SHORT_COMMAND_BYTES) {
    const bytes = Buffer.from(command.buffer, command.byteOffset, command.length)
    return SYSTEM_ROW_NAMES.some((name) => bytes.includes(name))
  }
  for (let at = command.indexOf(PLUS); at !== -1; at = command.indexOf(PLUS, at + 1))
    for (const name of SYSTEM_ROW_NAMES) if (standsAt(command, at, name)) return true
  return false
}
const SYSTEM_ROW_NAMES = ['+user\0', '+keyspace\0', '+partitions\0'].map((name) => Buffer.from(name))
/**
 * Commands up to this size are searched with a plain loop, because `Buffer`'s native search has a high per-call cost.
 */
const SHORT_COMMAND_BYTES = 512

function standsAt(bytes: Uint8Array, at: number, part: Uint8Array): boolean {
  for (let i = 0; i < part.length; i++) if (bytes[at + i] !== part[i]) return false
  return true
}

function isAudited(permission: RequiredPermission): boolean {
  if (permission.kind === 'write') return permission.key[0] === PLUS && SYSTEM_ROWS.test(text(permission.key))
  // Audit only the operations that change members or keyspaces. Backups and injected faults are audited by the HTTP
  // server, which also records the route.
  if (permission.kind === 'operate')
    return permission.operation === 'members' || permission.operation === 'keyspaces'
  return permission.kind === 'administer'
}

function describePermission(permission: RequiredPermission): string {
  switch (permission.kind) {
    case 'write':
      return `write ${formatKey(permission.key)}`
    case 'read':
      return `read ${formatKey(permission.key)}`
    case 'list':
    case 'watch':
      return `${permission.kind} ${formatKey(permission.from)} and what follows`
    case 'lease':
      return 'use a lease of another user'
    case 'operate':
      return permission.what ?? operations[permission.operation].what
    case 'administer':
      return permission.what
  }
}

function adviceFor(user: string, permission: RequiredPermission): string {
  const role = roleFor(permission)
  if (role === undefined) return 'dure role list shows the role of each block'
  // Queues, locks and other building blocks often read before they write, so a user who is given only read access would
  // be refused again at the write. Also suggest the role that covers both. Traces are only read.
  const toRun = /reader:\+(?!trace\/)/.test(role)
    ? `; running the block requires ${role.replace('reader:+queue/', 'worker:').replace('reader:', 'writer:')}`
    : ''
  return `dure user change ${user} --role ${role}, and repeat its other roles, which that command replaces${toRun}`
}

/** A role that grants the permission, quoted as a shell word. Undefined if no standard role does. */
function roleFor(permission: RequiredPermission): string | undefined {
  if (permission.kind === 'operate') return operations[permission.operation].role
  if (permission.kind === 'administer') return 'administrator'
  if (permission.kind === 'lease') return undefined
  const isPublishing =
    permission.kind === 'write' && permission.append !== undefined && isEventAppend(permission.append)
  const access = isPublishing ? 'append' : permission.kind === 'list' ? 'read' : permission.kind
  const role =
    'from' in permission
      ? missingRangeRole(permission.from, permission.to, access)
      : missingRole(permission.key, access)
  if (role === undefined || /^[\w+:./-]+$/.test(role)) return role
  // Suggest the role only if all its characters are safe in a shell: it contains a name that the refused user chose,
  // and an administrator may paste the suggested command.
  return /^[\p{L}\p{N} _+:./*,@=-]+$/u.test(role) ? `"${role}"` : undefined
}

/** Formats a key as it is written in a role. */
const formatKey = (key: Uint8Array): string => JSON.stringify(text(key).replaceAll('\0', '/'))
