import type { Dure, Saga, Step } from 'dure'
import { Refusal } from '../common/refusal.ts'
import { KEEP_MS, quickBackoffMs } from '../common/settings.ts'
import type { Fulfilment } from './fulfilment.ts'
import type { Order, Orders } from './orders.ts'

export const ORDER_SAGA = 'shop-order'

/** What the saga reports about itself, for the order page. */
export interface OrderProgress {
  readonly step: 'reserve stock' | 'charge' | 'ship'
}

type Action = (step: Step) => Promise<void>

/** Reserves, charges and ships an order. If a step is refused, the steps are compensated in reverse order. */
export function orderSaga(dure: Dure, orders: Orders, fulfilment: Fulfilment): Saga<Order, void> {
  return dure.saga(
    ORDER_SAGA,
    async (steps, order: Order) => {
      const step = async (name: OrderProgress['step'], { run, undo }: { run: Action; undo: Action }) => {
        await steps.report({ step: name } satisfies OrderProgress)
        await steps.step(name, recordingRefusal(order, run), {
          backoffMs: quickBackoffMs,
          undo: unlessErased(order, undo),
        })
      }

      await step('reserve stock', {
        async run(claim) {
          // An operator can restart the saga of an order that has ended.
          if ((await orders.get(order.id))?.state !== 'open')
            throw new Refusal('conflict', `the order ${order.id} has ended: place a new one`)
          await fulfilment.reserveStock(order, claim)
        },
        async undo(claim) {
          await fulfilment.returnStock(order)
          await orders.update(order.id, { state: 'cancelled' }, claim)
        },
      })

      await step('charge', {
        run: () => fulfilment.charge(order),
        undo: () => fulfilment.refund(order),
      })

      await step('ship', {
        async run(claim) {
          await fulfilment.bookCarrier(order)
          await orders.update(order.id, { state: 'shipped' }, claim)
        },
        undo: (claim) => orders.update(order.id, { state: 'open' }, claim),
      })
    },
    // Only a refusal cancels an order. An outage or a bug delays it, and after 23 hours it waits for an operator.
    { undoOn: [Refusal], keepMs: KEEP_MS },
  )

  function recordingRefusal({ id }: Order, run: Action): Action {
    return (claim) =>
      run(claim).catch(async (error: unknown) => {
        if (error instanceof Refusal) await orders.update(id, { reason: error.code }, claim)
        throw error
      })
  }

  /** An operator can cancel a completed saga after its customer was erased. Nothing is left to undo then. */
  function unlessErased({ id }: Order, undo: Action): Action {
    return async (claim) => {
      if ((await orders.get(id)) !== undefined) await undo(claim)
    }
  }
}
