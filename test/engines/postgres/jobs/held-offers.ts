import pg from 'pg'
import { onTestFinished, vi } from 'vitest'
import { OFFER_NOTIFICATION } from '../../../../src/engines/postgres/schema/notifications.ts'

type Fate = 'deliver' | 'hold' | 'lose'

/** Decides, until the test ends, what happens to the notifications that offer jobs to the workers of this process. */
export class HeldOffers {
  /** The number of offers that the server has made. */
  count = 0
  fate: () => Fate = () => 'deliver'
  readonly #held: (() => void)[] = []

  constructor() {
    const { emit } = pg.Client.prototype
    const route = (deliver: () => void): void => {
      this.count++
      const fate = this.fate()
      if (fate === 'deliver') deliver()
      else if (fate === 'hold') this.#held.push(deliver)
    }
    const spy = vi.spyOn(pg.Client.prototype, 'emit').mockImplementation(function (this: pg.Client, ...args) {
      const [event, message] = args as unknown as [string, pg.Notification]
      if (event !== 'notification' || !message.payload?.startsWith(OFFER_NOTIFICATION))
        return emit.apply(this, args)
      route(() => emit.apply(this, args))
      return true
    })
    onTestFinished(() => spy.mockRestore())
  }

  /** Delivers the held notifications, and all later ones. */
  release(): void {
    this.fate = () => 'deliver'
    this.deliverHeld()
  }

  deliverHeld(): void {
    for (const deliver of this.#held.splice(0)) deliver()
  }
}
