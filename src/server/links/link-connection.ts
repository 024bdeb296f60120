import { errorText } from '../../blocks/core/error-text.ts'
import type { PeerStore } from '../../blocks/link/fenced-peer.ts'
import type { Backlog } from '../../blocks/link/link-progress.ts'
import type { ClientStore } from '../../cluster/client/client-store.ts'
import { connectRemote } from '../../cluster/client/remote/connect-remote.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyRange, RangeOptions, StoredRow } from '../../ports/key-value/key-value-store.ts'
import type { LinkCredentials } from './link-credentials.ts'

/**
 * The other cluster of a link. It can be used before it is connected, so that the link follows its changes and counts
 * their lag even while an address or a credential is wrong.
 */
export class LinkConnection implements PeerStore, AsyncDisposable {
  readonly #addresses: readonly string[]
  readonly #credentials: LinkCredentials
  #attempt: Promise<ClientStore> | undefined
  #failure: Backlog = { waitingSinceMs: undefined, problem: undefined }

  constructor(addresses: readonly string[], credentials: LinkCredentials) {
    this.#addresses = addresses
    this.#credentials = credentials
  }

  /** Since when, and why, `connect` has failed. */
  get failure(): Backlog {
    return this.#failure
  }

  /** Call it again only after it has failed. */
  async connect(): Promise<void> {
    const open = async () =>
      connectRemote({ addresses: this.#addresses, anyFormat: true, ...this.#credentials.read() })
    try {
      this.#attempt = open()
      await this.#attempt
      this.#failure = { waitingSinceMs: undefined, problem: undefined }
    } catch (error) {
      this.#failure = {
        waitingSinceMs: this.#failure.waitingSinceMs ?? Date.now(),
        problem: errorText(error),
      }
      throw error
    }
  }

  readonly getMany: PeerStore['getMany'] = async (keys, options) =>
    (await this.#store()).getMany(keys, options)

  readonly commit: PeerStore['commit'] = async (transaction, options) =>
    (await this.#store()).commit(transaction, options)

  async *range(range: KeyRange, options?: RangeOptions): AsyncIterable<StoredRow> {
    yield* (await this.#store()).range(range, options)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // `connect` has thrown the error of a failed attempt.
    const store = await this.#attempt?.catch(() => undefined)
    await store?.close()
  }

  async #store(): Promise<ClientStore> {
    try {
      if (this.#attempt !== undefined) return await this.#attempt
    } catch (cause) {
      // The sender would blame its keys for the original code, which is usually `invalid`.
      throw new DureError('unavailable', errorText(cause), { cause })
    }
    throw new DureError('unavailable', 'the link is not connected yet')
  }
}
