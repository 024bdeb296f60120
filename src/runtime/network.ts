import type { Branded } from '../foundation/ids.ts'

/**
 * The source or destination of a message: a cluster member (its `NodeId`, up to `NODE_ID_MAX`), or a client connection
 * (a higher number that is local to this process and never reused).
 */
export type Endpoint = Branded<number, 'Endpoint'>

export const endpoint = (value: number): Endpoint => value as Endpoint

/**
 * The result of `Network.send` for one message.
 *
 * - `accepted`: the message is in flight; it may still be lost.
 * - `full`: rejected, because too much is queued for this endpoint. Retry later or drop it.
 * - `unreachable`: rejected, because there is no connection. One is being attempted.
 */
export type SendOutcome = 'accepted' | 'full' | 'unreachable'

/**
 * Carries whole messages between endpoints. Order is not guaranteed, and a reconnect loses what was in flight. A
 * message arrives whole and unchanged (checksummed) at most once per send, or not at all. The simulator also duplicates
 * messages.
 */
export interface Network {
  /** Sets the single handler for incoming messages. The handler owns `message`, and may keep or modify it. */
  onMessage(handler: (from: Endpoint, message: Uint8Array) => void): void
  /**
   * Sets the handler for the loss of a connection opened by `connect`, or of a client's connection to us.
   * `isUnsent` is true if the connection could not be established, so that none of its messages was sent.
   */
  onDisconnect(handler: (from: Endpoint, isUnsent?: boolean) => void): void
  /**
   * Sets a handler that is called when another cluster member's host has closed or reset its last connection to us
   * (`isConnected` is false), and when that member connects again (true). A member that merely stops responding, as
   * after a power loss or in a network partition, is not reported. On a network without this method, only timeouts
   * detect a failed member.
   */
  onMemberConnection?(handler: (member: Endpoint, isConnected: boolean) => void): void
  /** Sends one message; the bytes must not change afterwards. */
  send(to: Endpoint, message: Uint8Array): SendOutcome
  /** Opens a connection as a client, for example to `127.0.0.1:7001`. Messages may be sent at once. */
  connect(address: string): Endpoint
  /**
   * Discards the messages that wait for a connection opened by `connect` to be established, and returns whether there
   * were any. A network that holds no such messages may omit it.
   */
  discardUnsent?(to: Endpoint): boolean
  /** Closes a connection opened by `connect`, or a client's connection to us. */
  disconnect(endpoint: Endpoint): void
  /**
   * Replaces the addresses of the other cluster members. If a member has several addresses, the first at which it
   * responds is used. Outgoing connections to unlisted members are closed, but such a member can still be sent
   * responses while it is connected to us. `gone` lists permanently removed members, which are told of their removal
   * when they connect.
   */
  setPeers(peers: ReadonlyMap<number, readonly string[]>, gone?: ReadonlySet<number>): void
  /** Whether a member is connected right now, as far as is known. */
  isReachable(endpoint: Endpoint): boolean
}

/** The store format of a client that works on every format, such as an operator's command. */
export const ANY_FORMAT = 0
