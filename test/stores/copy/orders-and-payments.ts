import type { Dure, Keyspace, Topic } from '../../../src/entries/index.ts'

export const WELCOME_GIFT = 100
const CUSTOMER = 'ann'

type OrderState = 'placed' | 'paid'

/**
 * Orders of one coin, which are paid through events. The handlers are not idempotent, so an event that is lost or
 * delivered again after its confirmation leaves a wrong balance.
 */
export class OrdersAndPayments {
  readonly #dure: Dure
  readonly #states: Keyspace<OrderState>
  readonly #balances: Keyspace<number>
  readonly #signUps: Topic<string>
  readonly #orders: Topic<string>
  readonly #payments: Topic<string>

  constructor(dure: Dure) {
    const topicOfIds = (name: string): Topic<string> => dure.topic<string>(name, { key: (id) => id })
    this.#dure = dure
    this.#states = dure.keyspace('orders')
    this.#balances = dure.keyspace('wallets')
    this.#signUps = topicOfIds('sign-ups')
    this.#orders = topicOfIds('orders')
    this.#payments = topicOfIds('payments')
  }

  async signUp(): Promise<void> {
    await this.#signUps.publish(CUSTOMER)
  }

  place(id: string): Promise<void> {
    return this.#dure.transact(
      (tx) => {
        tx.put(this.#states, id, 'placed')
        tx.publish(this.#orders, id)
      },
      { idempotencyKey: `order/${id}` },
    )
  }

  openWallets(): Promise<AsyncDisposable> {
    return this.#signUps.subscribe('wallets', (signUp) =>
      this.#dure.transact((tx) => {
        tx.put(this.#balances, signUp.data, WELCOME_GIFT)
        tx.confirm(signUp)
      }),
    )
  }

  payOrders(): Promise<AsyncDisposable> {
    return this.#orders.subscribe('payment', (order) =>
      this.#dure.transact(async (tx) => {
        const { value: balance } = await tx.get(this.#balances, CUSTOMER)
        tx.put(this.#balances, CUSTOMER, balance! - 1)
        tx.publish(this.#payments, order.data)
        tx.confirm(order)
      }),
    )
  }

  recordPayments(): Promise<AsyncDisposable> {
    return this.#payments.subscribe('order', (payment) =>
      this.#dure.transact(async (tx) => {
        if ((await tx.get(this.#states, payment.data)).exists) tx.put(this.#states, payment.data, 'paid')
        tx.confirm(payment)
      }),
    )
  }

  async balance(): Promise<number | undefined> {
    return (await this.#balances.get(CUSTOMER)).value
  }

  states(): Promise<OrderState[]> {
    return Array.fromAsync(this.#states.list(), ({ value }) => value)
  }
}
