import type { VNode } from 'preact'
import type { ListedOrder } from '../../order/order-service.ts'
import { Notice } from './action.tsx'
import { settings } from './api.ts'
import { text } from './language.ts'
import { nameOf } from './products.tsx'
import { orders } from './visitor.ts'

const tones = { open: 'warn', shipped: 'good', cancelled: 'plain' } as const

export function Orders(): VNode {
  const { orders: words, stale } = text.value
  return (
    <section aria-label={words.title}>
      <div class="heading">
        <h2>{words.title}</h2>
      </div>
      {orders.data.value?.length === 0 && <p class="quiet">{words.none}</p>}
      <ul class="rows">
        {orders.data.value?.map((order) => (
          <OrderRow key={order.id} {...order} />
        ))}
      </ul>
      <Notice summary={stale} detail={orders.error.value} />
    </section>
  )
}

function OrderRow({
  id,
  lines,
  total,
  city,
  state,
  reason,
  placedAtMs,
  traceId,
  progress,
}: ListedOrder): VNode {
  const { orders: words, coins } = text.value
  const reasons: Partial<Record<string, string>> = words.reasons
  const isRecent = state === 'open' || Date.now() - placedAtMs < settings.keepMs
  const link = (href: string, label: string): VNode => (
    <a href={href} target="_blank" rel="noreferrer">
      {label}
    </a>
  )
  return (
    <li>
      <div>
        {lines.map(({ sku, count }) => `${count} × ${nameOf(sku)}`).join(', ')}
        <small>
          {coins(total)} · {city.name}
          {progress && ` · ${words.progress[progress.step]}`}
        </small>
      </div>
      <span class={`badge ${tones[state]}`}>
        {(state === 'cancelled' && reason && reasons[reason]) || words.states[state]}
      </span>
      {isRecent && link(`${settings.sagasUrl}#/sagas/${settings.orderSaga}/runs/${id}`, words.saga)}
      {isRecent &&
        settings.hasTraces &&
        traceId &&
        link(`${settings.dashboardUrl}#/traces/${traceId}`, words.trace)}
    </li>
  )
}
