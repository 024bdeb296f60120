import { text } from '../../../../foundation/bytes.ts'
import { DureError } from '../../../../foundation/errors.ts'
import {
  isCausal,
  type KeyspaceSettings,
  usesSloppyQuorum,
} from '../../../../ports/cluster/keyspace-settings.ts'
import { decodeCommand } from '../../../wire/command/codec.ts'
import type { CommitCommand } from '../../../wire/command/command.ts'
import type { Request, WriteRequirements } from '../../../wire/envelope/envelope.ts'
import { INDEPENDENT_PUTS } from '../../../wire/envelope/independent-puts.ts'
import type { Keyspaces } from '../../state-machine/catalog/keyspaces.ts'

export interface LeaderlessWrite {
  readonly key: Uint8Array
  /** The value to write, or undefined to delete the key. */
  readonly value: Uint8Array | undefined
  readonly ttlMs: number | undefined
  readonly settings: KeyspaceSettings
  /** The number of replicas that this write waits for; 0 for the keyspace's setting. */
  readonly acknowledge: number
  readonly requirements: WriteRequirements | undefined
}

/** Independent puts of one keyspace. */
export interface LeaderlessPuts {
  readonly puts: readonly Extract<CommitCommand['operations'][number], { kind: 'put' }>[]
  readonly settings: KeyspaceSettings
}

/**
 * The write that an encoded command makes to a leaderless keyspace; undefined if it touches none. Throws for anything
 * that such a keyspace cannot guarantee.
 */
export function writeOf(
  { command: bytes, acknowledge = 0, requirements }: Extract<Request, { kind: 'command' }>,
  keyspaces: Keyspaces,
): LeaderlessWrite | LeaderlessPuts | undefined {
  const command = decodeCommand(bytes)
  if (command.kind !== 'commit') return undefined
  const { comparisons, operations } = command
  const touched = [...operations, ...comparisons].find(({ key }) => keyspaces.of(key) !== undefined)
  if (touched === undefined) return undefined
  const [operation] = operations
  const asked = notPromised(command)
  const settings = keyspaces.of(touched.key)!
  const puts =
    requirements?.replaces === INDEPENDENT_PUTS.replaces ? plainPutsOf(command, settings) : undefined
  if (puts !== undefined) {
    if (puts.some(({ ttlMs }) => ttlMs !== undefined)) checkTtlSupport(touched.key, settings)
    return { puts, settings }
  }
  if (asked !== undefined) throw unsupported(touched.key, settings, asked)
  const ttlMs = operation!.kind === 'put' ? operation!.ttlMs : undefined
  if (ttlMs !== undefined) checkTtlSupport(touched.key, settings)
  if (settings.type !== undefined) throw unsupported(touched.key, settings, `a ${operation!.kind}`)
  const { key } = operation!
  const value = operation!.kind === 'delete' ? undefined : operation!.value
  refuseCount('acknowledge', acknowledge, settings)
  return {
    key,
    value,
    ttlMs,
    settings,
    acknowledge: acknowledge < settings.write ? 0 : acknowledge,
    requirements,
  }
}

/** Returns undefined unless the commit has only puts, of one keyspace in which the last write wins. */
function plainPutsOf(
  command: CommitCommand,
  { conflicts, type }: KeyspaceSettings,
): LeaderlessPuts['puts'] | undefined {
  const { operations } = command
  if (
    conflicts !== 'newest' ||
    type !== undefined ||
    notPromised({ ...command, operations: [] }) !== undefined
  )
    return undefined
  const { key: first } = operations[0]!
  const prefix = first.subarray(0, first.indexOf(0) + 1)
  const isPlain = (
    operation: CommitCommand['operations'][number],
  ): operation is LeaderlessPuts['puts'][number] =>
    operation.kind === 'put' &&
    operation.lease === undefined &&
    prefix.every((byte, i) => operation.key[i] === byte)
  return prefix.length > 0 && operations.every(isPlain) ? operations : undefined
}

function checkTtlSupport(key: Uint8Array, settings: KeyspaceSettings): void {
  if (settings.conflicts !== 'newest') {
    const advice =
      'it merges concurrent writes, so no single write decides when a key expires. Omit the TTL, or use a keyspace created with conflicts newest'
    throw unsupported(key, settings, 'a time to live', advice)
  }
}

export function refuseRead(
  { key, consistency, requirements }: Extract<Request, { kind: 'get' }>,
  settings: KeyspaceSettings,
): void {
  const read = requirements?.read || settings.read
  refuseCount('read', read, settings)
  // Check whether reads can be causally consistent. With a sloppy quorum they cannot: nodes outside the key's
  // preference list may have acknowledged a write, so no read quorum is sure to find it.
  const canBeCausal = !usesSloppyQuorum(settings) && isCausal({ ...settings, read })
  if (consistency !== 'strong' && (canBeCausal || !requirements?.isCausal)) return
  const offered = `its reads can be ${canBeCausal ? 'causal, ' : ''}read-your-writes or eventual`
  if (consistency === 'strong') throw unsupported(key, settings, 'a strong read', offered)
  throw unsupported(
    key,
    settings,
    'a causal read',
    `${offered}; causal reads need a keyspace created with conflicts newest, and a majority of the replicas for both write and read`,
  )
}

function refuseCount(option: string, count: number, { copies }: KeyspaceSettings): void {
  if (count <= copies) return
  throw new DureError(
    'invalid',
    `${option} is ${count}, and there are ${copies} copies: use a number from 1 to ${copies}`,
  )
}

const offeredBy = ({ type }: KeyspaceSettings): string =>
  type === undefined
    ? 'it supports get, put, delete and list, one key at a time'
    : `it supports get and list, and changes one ${type} at a time with update or dure keyspace ${type === 'set' ? 'add and take' : 'add'}`

export function unsupported(
  key: Uint8Array,
  settings: KeyspaceSettings,
  asked: string,
  advice = offeredBy(settings),
): DureError {
  const keyspace = text(key.subarray(0, key.indexOf(0)))
  const kind = settings.type === undefined ? 'is leaderless' : `is leaderless, holds ${settings.type}s,`
  return new DureError(
    'unsupported',
    `the keyspace ${keyspace} ${kind} and does not support ${asked}: ${advice}`,
  )
}

function notPromised({ comparisons, ranges, operations, idempotencyKey }: CommitCommand): string | undefined {
  if (comparisons.length > 0 || ranges !== undefined) return 'a conditional write or a transaction'
  if (operations.length > 1) return 'an atomic commit of several changes'
  if (idempotencyKey !== '') return 'a write with an idempotency key'
  const [operation] = operations
  if (operation?.kind === 'append') return 'an append'
  if (operation?.kind !== 'put') return undefined
  return operation.lease === undefined ? undefined : 'a put with a lease'
}
