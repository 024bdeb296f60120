import type { Dure, Keyspace, Tx } from '../../src/entries/index.ts' // 'dure' in a project of your own

export interface Transfer {
  /** Chosen by who sends it: however often it arrives, the money moves once. */
  readonly id: string
  readonly from: string
  readonly to: string
  /** In the smallest unit of the money, so that nothing is rounded. */
  readonly amount: number
}

/** What became of a transfer. It is kept with its id, and every repetition gets the same answer. */
export interface Receipt extends Transfer {
  /** Undefined when the money moved. */
  readonly refused?: string
}

export interface Account {
  readonly balance: number
}

/** How transfers that need the same account keep out of each other's way. */
export const ways = ['transact', 'lock'] as const
export type Way = (typeof ways)[number]

/** Accounts and transfers. All of it is in the store, and none in this process: any number of processes may run it. */
export class Bank {
  readonly #dure: Dure
  readonly #accounts: Keyspace<Account>
  /** Moves money from one account to another, once for each id. */
  readonly transfer: (transfer: Transfer) => Promise<Receipt>

  constructor(dure: Dure, way: Way = 'transact') {
    this.transfer = way === 'lock' ? this.#transferWithLock : this.#transferWithTransact
    this.#dure = dure
    this.#accounts = dure.keyspace<Account>('accounts')
  }

  /** An account that is there already stays as it is. */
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

  /** All of one moment: a transfer is in it with both its sides, or not at all. */
  async balances(): Promise<ReadonlyMap<string, number>> {
    const balances = new Map<string, number>()
    for await (const { key, value } of this.#accounts.list()) balances.set(key, value.balance)
    return balances
  }

  /** Nobody waits: when another transfer changes one of the two accounts meanwhile, the function runs again. */
  #transferWithTransact = (transfer: Transfer): Promise<Receipt> =>
    this.#dure.transact((tx) => this.#move(tx, transfer), { idempotencyKey: transfer.id })

  /**
   * Others who want one of the two accounts wait, so there is time in here: to ask another service, or a person. A process that
   * lost the lock without noticing writes nothing, because the store compares what it is `holding`.
   */
  #transferWithLock = (transfer: Transfer): Promise<Receipt> =>
    this.#dure.lock(
      [`account/${transfer.from}`, `account/${transfer.to}`],
      (lock) =>
        this.#dure.transact((tx) => this.#move(tx, transfer), { idempotencyKey: transfer.id, holding: lock }),
      { waitMs: 4_000 },
    )

  async #move(tx: Tx, transfer: Transfer): Promise<Receipt> {
    const { from, to, amount } = transfer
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
