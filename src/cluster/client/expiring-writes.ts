import { text } from '../../foundation/bytes.ts'
import type { GroupId } from '../../foundation/ids.ts'
import type { Clock } from '../../runtime/clock.ts'
import { decodeCommand } from '../wire/command/codec.ts'
import { stampLogTime } from '../wire/command/log-time.ts'
import type { Response } from '../wire/envelope/envelope.ts'
import { errorResponse } from './error-response.ts'
import type { OpenWatch, Transport } from './transport.ts'

/** An attempt is valid for a round trip plus half of its timeout, or plus this if it is longer. */
const VALID_MS_MIN = 100
/** Allows for the differences between the nodes' estimates of the cluster's time, and for clock drift. */
const MARGIN_MS = 100
/** How long a reading of the cluster's time is used. */
const READING_MS_MAX = 60_000
/** An expiry in the past, to which a leaderless keyspace responds with its time. 0 would mean no expiry. */
const EXPIRED = 1

interface Reading {
  /** A lower bound of the cluster's time minus the local monotonic clock. */
  readonly offsetMs: number
  readonly takenMs: number
  /** How long the last refusal took. An attempt has used up about this much of its time when it reaches a node. */
  readonly roundTripMs: number
}

/**
 * Keeps a delayed attempt of a leaderless write from replacing a later write. Such a keyspace does not deduplicate
 * attempts, so each carries an expiry, after which no node gives it a timestamp. An attempt with an unknown outcome is
 * retried only once it has expired.
 *
 * The expiry is in the cluster's time, which a node reports when it refuses an attempt. It travels as the command's log
 * time, which other kinds of keyspace overwrite.
 */
export class ExpiringWrites implements Transport {
  readonly #clock: Clock
  readonly #transport: Transport
  /** By the name of the leaderless keyspace. */
  readonly #readings = new Map<string, Reading>()

  constructor(clock: Clock, transport: Transport) {
    this.#clock = clock
    this.#transport = transport
  }

  request(...[request, timeoutMs, done, ...rest]: Parameters<Transport['request']>): void {
    if (request.kind !== 'command') return this.#transport.request(request, timeoutMs, done, ...rest)
    const deadlineMs = this.#clock.monotonicMs() + timeoutMs
    const send = (command: Uint8Array, leftMs: number): void => {
      const reading = this.#readingFor(command)
      const sentMs = this.#clock.monotonicMs()
      const expiresMs = sentMs + (reading?.roundTripMs ?? 0) + Math.max(VALID_MS_MIN, timeoutMs / 2)
      stampLogTime(command, reading === undefined ? EXPIRED : expiresMs + reading.offsetMs)
      const onResponse = (response: Response): void => {
        const nowMs = this.#clock.monotonicMs()
        if (response.status === 'error' && response.outcome === 'unknown' && reading !== undefined)
          return done({
            ...response,
            retryAfterMs: Math.max(response.retryAfterMs, Math.ceil(expiresMs + MARGIN_MS - nowMs)),
          })
        if (response.status !== 'json') return done(response)
        const roundTripMs = nowMs - sentMs
        this.#record(command, { offsetMs: Number(response.json) - nowMs, takenMs: nowMs, roundTripMs })
        if (command === request.command && nowMs + roundTripMs < deadlineMs)
          return send(new Uint8Array(command), deadlineMs - nowMs)
        done(
          errorResponse('timeout', 'the write expired before a node could execute it', { retryable: true }),
        )
      }
      this.#transport.request({ ...request, command }, leftMs, onResponse, ...rest)
    }
    send(request.command, timeoutMs)
  }

  replicasFor(keys: readonly Uint8Array[]): readonly (number | undefined)[] | undefined {
    return this.#transport.replicasFor?.(keys)
  }

  watch(...watch: Parameters<Transport['watch']>): OpenWatch {
    return this.#transport.watch(...watch)
  }

  toGroup(group: GroupId): Transport {
    return this.#transport.toGroup(group)
  }

  close(): void {
    this.#transport.close()
  }

  #readingFor(command: Uint8Array): Reading | undefined {
    if (this.#readings.size === 0) return undefined
    const reading = this.#readings.get(keyspaceOf(command))
    return reading && this.#clock.monotonicMs() - reading.takenMs < READING_MS_MAX ? reading : undefined
  }

  #record(command: Uint8Array, reading: Reading): void {
    const last = this.#readingFor(command)
    // A delayed response understates the time, so the highest recent reading is the best.
    const best = last !== undefined && last.offsetMs >= reading.offsetMs ? last : reading
    this.#readings.set(keyspaceOf(command), { ...best, roundTripMs: reading.roundTripMs })
  }
}

function keyspaceOf(encoded: Uint8Array): string {
  const command = decodeCommand(encoded)
  const key = command.kind === 'commit' ? command.operations[0]?.key : undefined
  return key === undefined ? '' : text(key.subarray(0, Math.max(0, key.indexOf(0))))
}
