import type { HistoryValue } from '../history/event.ts'

/**
 * The isolation that a store provides. `serializable` is strict: a commit takes effect between its call and
 * its return.
 */
export type StoreIsolation =
  'serializable' | 'snapshot-isolation' | 'parallel-snapshot-isolation' | 'read-committed'

/**
 * The defects that a store can have:
 *
 * - `dirty-read`: reads see the writes of open transactions.
 * - `aborted-read`: the writes of aborted transactions are kept.
 * - `dirty-write`: writes are applied immediately, regardless of other open transactions.
 * - `lost-update`: a commit does not check for concurrent writes to the keys that it writes.
 * - `write-skew`: a commit does not check for concurrent writes to the keys that it only read.
 * - `fractured-read`: the writes of a commit become visible one at a time.
 * - `stale-read`: snapshots are out of date.
 */
export type StoreFault =
  | 'dirty-read'
  | 'aborted-read'
  | 'dirty-write'
  | 'lost-update'
  | 'write-skew'
  | 'fractured-read'
  | 'stale-read'

interface Element {
  readonly value: HistoryValue
  readonly site: 0 | 1
  /**
   * The sequence number of the commit that wrote this element. Each of the two simulated replicas (`site`) counts its
   * own commits.
   */
  readonly commit: number
}

/**
 * A small multi-version store for tests. Each key holds a list of elements in commit order, so a snapshot sees a prefix
 * of the list. A register is modeled as the list's last element.
 */
export class TransactionStore {
  readonly isolation: StoreIsolation
  readonly fault: StoreFault | undefined
  readonly #random: () => number
  readonly #elements = new Map<number, Element[]>()
  readonly #open = new Set<StoreTransaction>()
  /** The transaction that holds each key's write lock, which it keeps until it ends. Used under read committed. */
  readonly #locks = new Map<number, StoreTransaction>()
  /**
   * For each of the two simulated sites: how many commits it has made, and how many of the other site's it has
   * received.
   */
  readonly #commits: [number, number] = [0, 0]
  readonly #seen: [number, number] = [0, 0]

  constructor(isolation: StoreIsolation, fault: StoreFault | undefined, random: () => number) {
    this.isolation = isolation
    this.fault = fault
    this.#random = random
  }

  begin(): StoreTransaction {
    const two = this.isolation === 'parallel-snapshot-isolation'
    const site = two && this.#random() < 0.5 ? 1 : 0
    // The other site's commits are replicated at random moments.
    if (two && this.#random() < 0.1) this.#seen[site] = this.#commits[1 - site]!
    const transaction = new StoreTransaction(this, site, this.snapshot(site))
    this.#open.add(transaction)
    return transaction
  }

  snapshot(site: 0 | 1): [number, number] {
    const own = this.#commits[site]!
    const behind = this.fault === 'stale-read' && this.#random() < 0.2 ? Math.min(own, 3) : 0
    const snapshot: [number, number] = [0, 0]
    snapshot[site] = own - behind
    snapshot[1 - site] = this.#seen[site]!
    return snapshot
  }

  elementsOf(key: number): Element[] {
    let elements = this.#elements.get(key)
    if (elements === undefined) this.#elements.set(key, (elements = []))
    return elements
  }

  /** How many elements of the key the snapshot shows. */
  visible(key: number, snapshot: readonly [number, number]): number {
    const elements = this.elementsOf(key)
    let count = elements.length
    while (count > 0 && elements[count - 1]!.commit > snapshot[elements[count - 1]!.site]!) count--
    return count
  }

  add(key: number, value: HistoryValue, site: 0 | 1, commit: number): void {
    this.elementsOf(key).push({ value, site, commit })
  }

  nextCommit(site: 0 | 1): number {
    return ++this.#commits[site]!
  }

  /** The uncommitted writes of other transactions to the key. */
  openWrites(key: number, but: StoreTransaction): HistoryValue[] {
    return [...this.#open].flatMap((each) => (each === but ? [] : each.writesOf(key)))
  }

  /** Returns false if another transaction holds the key's lock. */
  lock(key: number, transaction: StoreTransaction): boolean {
    const holder = this.#locks.get(key)
    if (holder === undefined) this.#locks.set(key, transaction)
    return holder === undefined || holder === transaction
  }

  end(transaction: StoreTransaction): void {
    this.#open.delete(transaction)
    for (const [key, holder] of this.#locks) if (holder === transaction) this.#locks.delete(key)
  }
}

export class StoreTransaction {
  readonly #store: TransactionStore
  readonly #site: 0 | 1
  readonly #snapshot: [number, number]
  readonly #reads = new Set<number>()
  readonly #writes: { readonly key: number; readonly value: HistoryValue }[] = []
  #written = 0
  /** Whether a write found its key locked by another transaction. If so, this transaction will abort. */
  #isRefused = false

  constructor(store: TransactionStore, site: 0 | 1, snapshot: [number, number]) {
    this.#store = store
    this.#site = site
    this.#snapshot = snapshot
  }

  /** Returns the key's list as this transaction sees it, with its own uncommitted elements at the end. */
  read(key: number): HistoryValue[] {
    const store = this.#store
    this.#reads.add(key)
    const snapshot = store.isolation === 'read-committed' ? store.snapshot(this.#site) : this.#snapshot
    const elements = store.elementsOf(key)
    const list: HistoryValue[] = []
    const count = store.fault === 'dirty-write' ? elements.length : store.visible(key, snapshot)
    for (let at = 0; at < count; at++) list.push(elements[at]!.value)
    if (store.fault === 'dirty-read') list.push(...store.openWrites(key, this))
    if (store.fault !== 'dirty-write') list.push(...this.writesOf(key))
    return list
  }

  write(key: number, value: HistoryValue): void {
    if (this.#store.isolation === 'read-committed' && !this.#store.lock(key, this)) this.#isRefused = true
    this.#writes.push({ key, value })
    if (this.#store.fault === 'dirty-write')
      this.#store.add(key, value, this.#site, this.#store.nextCommit(this.#site))
  }

  writesOf(key: number): HistoryValue[] {
    return this.#writes.filter((write) => write.key === key).map(({ value }) => value)
  }

  /** Tries to commit. Returns whether the transaction committed, or undefined while the commit is still in progress. */
  commit(): boolean | undefined {
    const store = this.#store
    if (store.fault === 'dirty-write') return this.#end(true)
    if (this.#written === 0 && !this.#mayCommit()) return this.#abort()
    if (store.fault === 'fractured-read' && this.#written < this.#writes.length) {
      const { key, value } = this.#writes[this.#written++]!
      store.add(key, value, this.#site, store.nextCommit(this.#site))
      return this.#written === this.#writes.length ? this.#end(true) : undefined
    }
    this.#apply()
    return this.#end(true)
  }

  abort(): void {
    this.#abort()
  }

  #apply(): void {
    if (this.#writes.length === 0) return
    const commit = this.#store.nextCommit(this.#site)
    for (const { key, value } of this.#writes) this.#store.add(key, value, this.#site, commit)
  }

  #mayCommit(): boolean {
    const { isolation, fault } = this.#store
    if (this.#isRefused) return false
    if (isolation === 'read-committed' || fault === 'lost-update') return true
    const keys = new Set(this.#writes.map(({ key }) => key))
    if (isolation === 'serializable' && fault !== 'write-skew') for (const key of this.#reads) keys.add(key)
    return [...keys].every(
      (key) => this.#store.visible(key, this.#snapshot) === this.#store.elementsOf(key).length,
    )
  }

  #abort(): false {
    if (this.#store.fault === 'aborted-read') this.#apply()
    this.#end(false)
    return false
  }

  #end<Committed extends boolean>(committed: Committed): Committed {
    this.#store.end(this)
    return committed
  }
}
