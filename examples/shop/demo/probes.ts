import type { BreakerState, Dure } from 'dure'
import type { ProductPage } from '../catalogue/catalogue-service.ts'
import { jsonClient } from '../common/json-client.ts'
import type { ServiceName } from '../common/service.ts'

export type Feature = 'search' | 'carts' | 'reviews' | 'accounts' | 'orders' | 'payments'

export interface Probe {
  readonly feature: Feature
  readonly state: 'works' | 'partly' | 'breaker-open' | 'fails'
  readonly error?: string
}

const TIMEOUT_MS = 2_500

/** Finds out what works by sending real requests to the services. */
export function probeFeatures(dure: Dure): Promise<Probe[]> {
  const clientOf = (name: ServiceName) =>
    jsonClient((path, init) => dure.service(name).fetch(path, { ...init, timeoutMs: TIMEOUT_MS }))
  const user = clientOf('user')
  const order = clientOf('order')
  const works = () => 'works' as const
  const coverage = ({ missing }: Pick<ProductPage, 'missing'>) => (missing.length === 0 ? 'works' : 'partly')

  async function accounts(): Promise<Probe['state']> {
    // A sign-up needs the customer's partition, and the Raft group of the addresses and events.
    const [page] = await Promise.all([
      user<ProductPage>('GET', '/customers?prefix=probe'),
      user('GET', '/health'),
    ])
    return coverage(page)
  }

  async function payments(): Promise<Probe['state']> {
    const [breakers] = await Promise.all([
      // Deposits work without the order service, whose own probe reports its failure.
      order<{ payment: BreakerState }>('GET', '/breakers').catch(() => undefined),
      clientOf('payment')('GET', '/health'),
    ])
    return breakers?.payment === 'open' ? 'breaker-open' : 'works'
  }

  return Promise.all([
    probe('search', clientOf('catalogue')<ProductPage>('GET', '/products').then(coverage)),
    probe('carts', user('PUT', '/carts/probe', []).then(works)),
    probe('reviews', user('GET', '/reviews?q=tea').then(works)),
    probe('accounts', accounts()),
    probe('orders', order('GET', '/customers/probe/orders').then(works)),
    probe('payments', payments()),
  ])
}

const probe = (feature: Feature, request: Promise<Probe['state']>): Promise<Probe> =>
  request.then(
    (state) => ({ feature, state }),
    (error: Error) => ({ feature, state: 'fails', error: error.message }),
  )
