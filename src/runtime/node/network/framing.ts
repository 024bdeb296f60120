import type { DureError } from '../../../foundation/errors.ts'

/**
 * How messages are framed on a TCP stream. The codec is in `cluster/wire/frame`, a higher layer, so it is injected into
 * the network.
 */
export interface Framing {
  /** The size of the frame header that precedes each payload. */
  readonly headerBytes: number
  /** The maximum payload size. A larger payload is never sent, and receiving one closes the connection. */
  readonly payloadBytesMax: number
  /** The range of wire protocol versions that this process supports. */
  readonly versionMin: number
  readonly versionMax: number
  /** Says which program is too old and what to do, given the highest version of a peer that has none in common. */
  versionAdvice?: ((peerVersionMax: number) => string) | undefined
  writeHeader(target: Uint8Array, offset: number, payload: Uint8Array): void
  /**
   * Creates a frame decoder for one connection. Until its `acceptMessages` is called, it accepts only small payloads,
   * enough for the handshake message (`Greeting`).
   */
  decoder(): FrameDecoder
  encodeGreeting(greeting: Greeting): Uint8Array
  /** Decodes the handshake message of a connection. Returns an error if the payload is not one. */
  decodeGreeting(payload: Uint8Array): Greeting | DureError
}

export interface FrameDecoder {
  /**
   * Consumes the next bytes of the stream and calls `onPayload` for each whole payload, stopping early if that returns
   * false. An error means that the stream is malformed, and the connection must be closed.
   */
  push(chunk: Uint8Array, onPayload: (payload: Uint8Array) => boolean): DureError | undefined
  /** Raises the payload size limit from that of a handshake message to `payloadBytesMax`. */
  acceptMessages(): void
}

/**
 * The handshake message, which is the first frame in each direction of a connection. It holds the sender's identity, or
 * its reason for refusing the connection.
 */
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
  /** The store format that a client requires, or `ANY_FORMAT`. */
  readonly format: number
  /** The access token with which a client authenticates as a user. */
  readonly token?: string
}

export interface Refusal {
  readonly kind: 'refusal'
  readonly reason: 'wrong-cluster' | 'wrong-node' | 'version' | 'malformed' | 'removed' | 'full' | 'forbidden'
  /** A human-readable explanation. */
  readonly message: string
}
