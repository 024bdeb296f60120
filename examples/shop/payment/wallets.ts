import type { Dure, EventStore, Projection } from 'dure'
import { Refusal } from '../common/refusal.ts'

export const WELCOME_GIFT = 400

export type WalletEvent =
  | { readonly type: 'opened'; readonly coins: number }
  | { readonly type: 'deposited'; readonly deposit: string; readonly coins: number }
  | { readonly type: 'charged' | 'refunded'; readonly order: string; readonly coins: number }
  | { readonly type: 'closed' }

/** A wallet remembers its deposits and orders, so a request is recognized however late it is repeated. */
export interface Wallet {
  isOpen: boolean
  balance: number
  /** The coins of each deposit. */
  readonly deposits: Map<string, number>
  /** The coins paid for each order, after refunds. */
  readonly paid: Map<string, number>
}

export interface Balance {
  readonly balance: number
  /** How many of the wallet's events the balance includes. */
  readonly events: number
}

function changeOf(event: WalletEvent): number {
  if (event.type === 'closed') return 0
  return event.type === 'charged' ? -event.coins : event.coins
}

function evolve(wallet: Wallet, event: WalletEvent): Wallet {
  wallet.isOpen = event.type !== 'closed'
  wallet.balance += changeOf(event)
  if ('deposit' in event) wallet.deposits.set(event.deposit, event.coins)
  if ('order' in event) wallet.paid.set(event.order, (wallet.paid.get(event.order) ?? 0) - changeOf(event))
  return wallet
}

/** Event-sourced wallets, one stream for each customer. Commands use the streams, and queries a projection (CQRS). */
export class Wallets {
  readonly streams: EventStore<Wallet, WalletEvent>
  readonly balances: Projection<WalletEvent, Balance>

  constructor(dure: Dure) {
    this.streams = dure.eventStore<Wallet, WalletEvent>('shop-wallets', {
      initial: { isOpen: false, balance: 0, deposits: new Map(), paid: new Map() },
      evolve,
    })
    this.balances = dure.projection<WalletEvent, Balance>('shop-balances', {
      from: this.streams,
      version: 1,
      async handle({ key, data }, view) {
        if (data.type === 'closed') return view.delete(key)
        const { value = { balance: 0, events: 0 } } = await view.get(key)
        view.put(key, { balance: value.balance + changeOf(data), events: value.events + 1 })
      },
    })
  }

  async open(customer: string): Promise<void> {
    await this.streams.decide(customer, ({ isOpen }) =>
      isOpen ? [] : [{ type: 'opened', coins: WELCOME_GIFT }],
    )
  }

  deposit(customer: string, deposit: string, coins: number): Promise<number> {
    return this.#change(customer, ({ deposits }) => {
      if (deposits.get(deposit) === coins) return []
      if (deposits.has(deposit)) throw new Refusal('conflict', `the deposit ${deposit} had another amount`)
      return [{ type: 'deposited', deposit, coins }]
    })
  }

  charge(customer: string, order: string, coins: number): Promise<number> {
    return this.#change(customer, ({ balance, paid }) => {
      if (paid.get(order) === coins) return []
      if (paid.has(order))
        throw new Refusal('conflict', `the order ${order} is refunded, or had another price`)
      if (balance < coins)
        throw new Refusal(
          'insufficient-funds',
          `the order costs ${coins} coins, and the wallet has ${balance}`,
        )
      return [{ type: 'charged', order, coins }]
    })
  }

  /** A refund can overtake its charge. It is then recorded with 0 coins, so that the charge is refused. */
  refund(customer: string, order: string): Promise<number> {
    return this.#change(customer, ({ paid }) =>
      paid.get(order) === 0 ? [] : [{ type: 'refunded', order, coins: paid.get(order) ?? 0 }],
    )
  }

  async erase(customer: string): Promise<void> {
    await this.streams.decide(customer, ({ isOpen }) => (isOpen ? [{ type: 'closed' }] : []))
    await this.streams.remove(customer)
  }

  /** Returns the new balance. */
  async #change(customer: string, decide: (wallet: Wallet) => WalletEvent[]): Promise<number> {
    const { balance } = await this.streams.decide(customer, (wallet) => {
      if (!wallet.isOpen) throw noWallet(customer)
      return decide(wallet)
    })
    return balance
  }
}

export const noWallet = (customer: string): Refusal =>
  new Refusal('not-found', `${customer} has no wallet: it is opened shortly after the sign-up`)
