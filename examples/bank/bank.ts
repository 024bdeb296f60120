import type { Dure, Keyspace, Tx } from 'dure'

export interface Transfer {
  /** Idempotency key chosen by the sender: the money moves once, however often the request arrives. */
  readonly id: string
  readonly from: string
  readonly to: string
  /** In the smallest currency unit, to avoid rounding. */
  readonly amount: number
}

/** The outcome of a transfer. It is stored under the transfer's id, so every retry gets the same response. */
export interface Receipt extends Transfer {
  /** Undefined when the money moved. */
  readonly refused?: string
}

export interface Account {
  readonly balance: number
}

/** How concurrent transfers on the same account are isolated. */
export const ways = ['transact', 'lock'] as const
export type Way = (typeof ways)[number]

/** Accounts and transfers. All state is in the store, so any number of processes may run this class. */
export class Bank {
  readonly #dure: Dure
  readonly #accounts: Keyspace<Account>
  /** Kept for ever. The `idempotencyKey` of `transact` lasts only a day, and a transfer may be resent later. */
  readonly #receipts: Keyspace<Receipt>
  /** Moves money from one account to another, once for each id. */
  readonly transfer: (transfer: Transfer) => Promise<Receipt>

  constructor(dure: Dure, way: Way = 'transact') {
    this.transfer = way === 'lock' ? this.#transferWithLock : this.#transferWithTransact
    this.#dure = dure
    this.#accounts = dure.keyspace<Account>('accounts')
    this.#receipts = dure.keyspace<Receipt>('receipts')
  }

  /** Leaves an existing account unchanged. */
  openAccount(name: string, balance: number): Promise<Account> {
    return this.#dure.transact(async (tx) => {
      const found = await tx.get(this.#accounts, name)
      if (found.exists) return found.value
      tx.put(this.#accounts, name, { balance })
      return { balance }
    })
  }

  async balanceOf(name: string): Promise<number | undefined> {
    return (await this.#accounts.get(name)).value?.balance
  }

  /** Reads one snapshot, which contains both sides of a transfer or neither. */
  async balances(): Promise<ReadonlyMap<string, number>> {
    const balances = new Map<string, number>()
    for await (const { key, value } of this.#accounts.list()) balances.set(key, value.balance)
    return balances
  }

  /** Optimistic concurrency: if another transfer changes either account meanwhile, the function runs again. */
  #transferWithTransact = (transfer: Transfer): Promise<Receipt> =>
    this.#dure.transact((tx) => this.#moveOnce(tx, transfer))

  /**
   * Other transfers on either account wait, so this may take time, for example to call another service. A process that
   * has lost the lock without noticing writes nothing, because the store checks the lock named in `holding`.
   */
  #transferWithLock = (transfer: Transfer): Promise<Receipt> =>
    this.#dure.lock(
      [`account/${transfer.from}`, `account/${transfer.to}`],
      (lock) => this.#dure.transact((tx) => this.#moveOnce(tx, transfer), { holding: lock }),
      { waitMs: 4_000 },
    )

  async #moveOnce(tx: Tx, transfer: Transfer): Promise<Receipt> {
    const earlier = await tx.get(this.#receipts, transfer.id)
    if (earlier.exists) return earlier.value
    const receipt = await this.#move(tx, transfer)
    tx.put(this.#receipts, transfer.id, receipt)
    return receipt
  }

  async #move(tx: Tx, transfer: Transfer): Promise<Receipt> {
    const { from, to, amount } = transfer
    if (from === to) return { ...transfer, refused: 'from and to are the same account' }
    const [payer, payee] = await tx.get(this.#accounts, [from, to])
    if (!payer.exists) return { ...transfer, refused: `there is no account ${from}` }
    if (!payee.exists) return { ...transfer, refused: `there is no account ${to}` }
    const left = payer.value.balance - amount
    if (left < 0) return { ...transfer, refused: `not enough money: ${from} has ${payer.value.balance}` }
    tx.put(this.#accounts, from, { balance: left })
    tx.put(this.#accounts, to, { balance: payee.value.balance + amount })
    return transfer
  }
}
