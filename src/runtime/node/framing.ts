import type { DureError } from '../../foundation/errors.ts'

/**
 * How messages are framed on a TCP stream. The codec is in `cluster/wire/frame`, a higher layer, so it is injected into
 * the network.
 */
export interface Framing {
  /** Bytes before each payload. */
  readonly headerBytes: number
  /** The maximum payload size. A larger payload is never sent, and receiving one closes the connection. */
  readonly payloadBytesMax: number
  /** The protocol versions this side speaks. */
  readonly versionMin: number
  readonly versionMax: number
  writeHeader(target: Uint8Array, offset: number, payload: Uint8Array): void
  /**
   * Creates a decoder for one connection. Until `acceptMessages` is called, it accepts only greetings, which are small.
   */
  decoder(): FrameDecoder
  encodeGreeting(greeting: Greeting): Uint8Array
  /** An error for anything that is not a greeting. */
  decodeGreeting(payload: Uint8Array): Greeting | DureError
}

export interface FrameDecoder {
  /**
   * Consumes the next bytes of the stream and calls `onPayload` for each whole payload, stopping early if that returns
   * false. An error means that the stream is malformed, and the connection must be closed.
   */
  push(chunk: Uint8Array, onPayload: (payload: Uint8Array) => boolean): DureError | undefined
  /** Raises the payload limit to the maximum. */
  acceptMessages(): void
}

/** The first frame in each direction: the sender's identity, or its reason for refusing the connection. */
export type Greeting = Hello | Refusal

export interface Hello {
  readonly kind: 'hello'
  readonly versionMin: number
  readonly versionMax: number
  /** The cluster's id, at most 64 bytes of UTF-8. A client sends '' to accept any cluster. */
  readonly clusterId: string
  /** The sender's node id; 0 for a client. */
  readonly nodeId: number
  /** The node that the sender wants to reach, or 0 for any. */
  readonly expectedNodeId: number
  /** The token of the user that a client acts for. */
  readonly token?: string
}

export interface Refusal {
  readonly kind: 'refusal'
  readonly reason: 'wrong-cluster' | 'wrong-node' | 'version' | 'malformed' | 'removed' | 'full' | 'forbidden'
  /** A human-readable explanation. */
  readonly message: string
}
