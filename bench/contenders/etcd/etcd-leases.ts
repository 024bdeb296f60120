import { randomInt } from 'node:crypto'
import {
  decodeLeaseResponse,
  encodeKeepAlive,
  encodeLeaseGrant,
} from '../../../src/engines/etcd/wire/control-messages.ts'
import type { LeaseHandle } from '../contender.ts'
import type { GrpcChannel, GrpcStream } from './grpc-channel.ts'

/** etcd serves the keep-alives of one stream one after the other, so several streams are the best case for it. */
const STREAMS = 8

/** Sends keep-alives on long-lived streams. Responses on a stream arrive in request order. */
export class EtcdLeases {
  readonly #channel: GrpcChannel
  readonly #streams: { readonly stream: GrpcStream; readonly waiting: Waiting[] }[] = []
  #next = 0
  /**
   * The client chooses lease ids, because etcd's own do not fit into a number. Clients that start together must not
   * collide.
   */
  #lastId = randomInt(2 ** 48 - 1)

  constructor(channel: GrpcChannel) {
    this.#channel = channel
  }

  async grant(ttlMs: number): Promise<LeaseHandle> {
    const message = encodeLeaseGrant(++this.#lastId, Math.ceil(ttlMs / 1_000))
    const answer = decodeLeaseResponse(await this.#channel.call('/etcdserverpb.Lease/LeaseGrant', message))
    return answer.id
  }

  keepAlive(lease: LeaseHandle): Promise<void> {
    if (this.#streams.length < STREAMS) this.#open()
    const { stream, waiting } = this.#streams[this.#next++ % this.#streams.length]!
    return new Promise((resolve, reject) => {
      waiting.push({ resolve, reject })
      stream.send(encodeKeepAlive(lease as number))
    })
  }

  #open(): void {
    const waiting: Waiting[] = []
    const received = (message: Uint8Array): void => {
      const { id, ttlSeconds } = decodeLeaseResponse(message)
      const { resolve, reject } = waiting.shift()!
      if (ttlSeconds > 0) resolve()
      else reject(new Error(`etcd has no lease ${id}`))
    }
    const ended = (reason: Error): void => {
      for (const { reject } of waiting.splice(0)) reject(reason)
    }
    const stream = this.#channel.open('/etcdserverpb.Lease/LeaseKeepAlive', received, ended)
    this.#streams.push({ stream, waiting })
  }
}

interface Waiting {
  readonly resolve: () => void
  readonly reject: (reason: Error) => void
}
