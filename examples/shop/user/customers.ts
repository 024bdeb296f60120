import type { Dure, Keyspace, QueryPage, Topic } from 'dure'
import { z } from 'zod'
import { type AccountEvent, accountEvents } from '../common/contract.ts'
import { Refusal } from '../common/refusal.ts'
import { KEEP_MS } from '../common/settings.ts'
import { createPartitioned } from '../common/store.ts'

export const Profile = z.object({
  name: z.string().trim().min(1).max(100),
  email: z.email().max(200).toLowerCase(),
})
export type Profile = z.infer<typeof Profile>

export interface Customer extends Profile {
  readonly joinedAtMs: number
}

/** Customers, partitioned by a hash of their id. Each email address belongs to one customer. */
export class Customers {
  readonly #dure: Dure
  readonly #customers: Keyspace<Customer>
  /** A partitioned keyspace cannot have a unique index, so this keyspace acts as one. */
  readonly #idsByEmail: Keyspace<string>
  /** Keeps a delayed sign-up request from reopening an account. */
  readonly #closed: Keyspace<true>
  readonly #events: Topic<AccountEvent>

  private constructor(dure: Dure) {
    this.#dure = dure
    this.#customers = dure.keyspace('shop-customers')
    this.#idsByEmail = dure.keyspace('shop-emails')
    this.#closed = dure.keyspace('shop-closed-accounts')
    this.#events = accountEvents(dure)
  }

  static async open(dure: Dure): Promise<Customers> {
    await createPartitioned(dure, 'shop-customers', 4)
    return new Customers(dure)
  }

  /** Signs a customer up, or changes their profile. The rows and the event are in two Raft groups, and commit together. */
  save(id: string, profile: Profile): Promise<Customer> {
    return this.#dure.transact(async (tx) => {
      if ((await tx.get(this.#closed, id)).exists)
        throw new Refusal('conflict', `the account ${id} is closed: sign up with a new id`)
      const { value: owner = id } = await tx.get(this.#idsByEmail, profile.email)
      if (owner !== id) throw new Refusal('conflict', `${profile.email} belongs to another customer`)

      const { value: before } = await tx.get(this.#customers, id)
      if (before === undefined) tx.publish(this.#events, { type: 'opened', customer: id })
      else tx.delete(this.#idsByEmail, before.email)
      const customer = { ...profile, joinedAtMs: before?.joinedAtMs ?? Date.now() }
      tx.put(this.#customers, id, customer)
      tx.put(this.#idsByEmail, profile.email, id)
      return customer
    })
  }

  /** The other services delete their data about the customer when they receive the event. */
  close(id: string): Promise<void> {
    return this.#dure.transact(async (tx) => {
      const { value: customer } = await tx.get(this.#customers, id)
      if (customer === undefined) return
      tx.delete(this.#customers, id)
      tx.delete(this.#idsByEmail, customer.email)
      tx.put(this.#closed, id, true, { ttlMs: KEEP_MS })
      tx.publish(this.#events, { type: 'closed', customer: id })
    })
  }

  /** Reads one partition. */
  async get(id: string, consistency: 'strong' | 'eventual' = 'strong'): Promise<Customer | undefined> {
    return (await this.#customers.get(id, { consistency })).value
  }

  /** Queries all partitions, oldest account first. `missing` lists the partitions that did not respond. */
  list({ prefix = '', after }: { prefix?: string; after?: string } = {}): Promise<QueryPage<Customer>> {
    return this.#customers.query({ prefix, after, sort: 'joinedAtMs', partial: true, timeoutMs: 2_000 })
  }
}
