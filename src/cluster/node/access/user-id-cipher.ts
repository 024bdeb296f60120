import { type LeaseId, leaseId, type SessionId, sessionId } from '../../../foundation/ids.ts'
import { keyedHashOf } from '../../../runtime/node/fingerprint.ts'
import { decodeCommand, encodeCommand } from '../../wire/command/codec.ts'
import type { Command, CommandResult } from '../../wire/command/command.ts'
import type { Request, Response } from '../../wire/envelope/envelope.ts'
import type { UserKeyScope } from './user-key-scope.ts'

/** No log gets so far: users are told numbers from here on, and no session or lease of the log has one. */
const ENCRYPTED_IDS_FROM = 2 ** 52
const HALF = 2 ** 26
const ROUNDS = 6
const REMEMBERED_MAX = 1_024

/**
 * The numbers of sessions and leases as one user is told them. In the log they are places, which anybody can guess. A user
 * is told others, which only the nodes can turn back: what another user was told, or a place of the log, stands for nothing here.
 *
 * Every number stands for exactly one other, both ways, so nothing has to be kept and every node finds the same.
 */
export class UserIdCipher {
  readonly #secret: string
  readonly #encrypted = new Map<number, number>()
  readonly #decrypted = new Map<number, number>()

  /** `secret`: of this user, and unknown to all users. */
  constructor(secret: string) {
    this.#secret = secret
  }

  /** What a user is told for a number of the log. */
  encrypt(number: number): number {
    if (number >= ENCRYPTED_IDS_FROM) return number - ENCRYPTED_IDS_FROM
    return remembered(this.#encrypted, number, () => ENCRYPTED_IDS_FROM + this.#mix(number))
  }

  /** The number of the log that a user means. */
  decrypt(number: number): number {
    if (number < ENCRYPTED_IDS_FROM) return number + ENCRYPTED_IDS_FROM
    return remembered(this.#decrypted, number, () => this.#unmix(number - ENCRYPTED_IDS_FROM))
  }

  // A Feistel network: any function of one half, added to the other, can be taken away again.
  #mix(number: number): number {
    let left = Math.floor(number / HALF)
    let right = number % HALF
    for (let round = 0; round < ROUNDS; round++) {
      ;[left, right] = [right, (left + this.#draw(round, right)) % HALF]
    }
    return left * HALF + right
  }

  #unmix(number: number): number {
    let left = Math.floor(number / HALF)
    let right = number % HALF
    for (let round = ROUNDS - 1; round >= 0; round--) {
      ;[left, right] = [(right - this.#draw(round, left) + HALF) % HALF, left]
    }
    return left * HALF + right
  }

  #draw(round: number, half: number): number {
    return keyedHashOf(this.#secret, `${round} ${half}`) % HALF
  }
}

function remembered(found: Map<number, number>, number: number, find: () => number): number {
  const before = found.get(number)
  if (before !== undefined) return before
  if (found.size >= REMEMBERED_MAX) found.clear()
  const result = find()
  found.set(number, result)
  return result
}

/** A request of a user with the numbers of the log and its own idempotency keys. */
export interface DecryptedRequest {
  readonly request: Request
  /** The session that it is made in; 0 for none. */
  readonly session: number
  /** Its command, decoded. */
  readonly command?: Command
}

export function decryptRequestIds(
  request: Request,
  cipher: UserIdCipher,
  keys: UserKeyScope,
): DecryptedRequest {
  if (request.kind === 'get') return { request: keys.scoped(request), session: 0 }
  if (request.kind !== 'command') return { request, session: 0 }
  const given = decodeCommand(request.command)
  const command = decryptCommandIds(given, cipher, keys)
  if (command === given) return { request, session: 0, command }
  const session = 'session' in command ? command.session : 0
  return { request: { ...request, command: encodeCommand(command) }, session, command }
}

function decryptCommandIds(command: Command, cipher: UserIdCipher, keys: UserKeyScope): Command {
  const session = (id: SessionId): SessionId => (id === 0 ? id : sessionId(cipher.decrypt(id)))
  const lease = (id: LeaseId): LeaseId => leaseId(cipher.decrypt(id))
  switch (command.kind) {
    case 'commit': {
      const operations = command.operations.map((operation) =>
        operation.kind === 'delete' || operation.lease === undefined
          ? operation
          : { ...operation, lease: lease(operation.lease) },
      )
      return {
        ...command,
        session: session(command.session),
        idempotencyKey: keys.idempotencyKey(command.idempotencyKey),
        comparisons: command.comparisons.map((one) => keys.scoped(one)),
        operations: operations.map((one) => keys.scoped(one)),
      }
    }
    case 'claim':
      return {
        ...command,
        session: session(command.session),
        comparisons: command.comparisons.map((one) => keys.scoped(one)),
      }
    case 'grant-lease':
    case 'end-session':
      return { ...command, session: session(command.session) }
    case 'keep-leases':
      return { ...command, leases: command.leases.map(lease) }
    case 'end-lease':
      return { ...command, lease: lease(command.lease) }
    default:
      return command
  }
}

/** An answer with the numbers that its user knows. */
export function encryptResponseIds(response: Response, cipher: UserIdCipher): Response {
  return response.status === 'command'
    ? { ...response, result: encryptResultIds(response.result, cipher) }
    : response
}

function encryptResultIds(result: CommandResult, cipher: UserIdCipher): CommandResult {
  switch (result.kind) {
    case 'session-opened':
      return { ...result, session: sessionId(cipher.encrypt(result.session)) }
    case 'lease-granted':
    case 'lease-gone':
    case 'lease-full':
      return { ...result, lease: leaseId(cipher.encrypt(result.lease)) }
    default:
      return result
  }
}
