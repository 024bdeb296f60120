/** A customer's visits, spending and support tickets, each scaled to the range from -1 to 1. */
export type Features = readonly number[]

export interface Customer {
  readonly id: string
  readonly features: Features
  readonly hasLeft: boolean
}

/** Numbers from -1 to 1 (the Park-Miller generator). The seed makes every run of the example the same. */
export function seededRandom(seed: number): () => number {
  let state = seed
  return () => (state = (state * 48_271) % 0x7fffffff) / 0x40000000 - 1
}

const random = seededRandom(20_240)

/** Synthetic customers, who leave if their spending does not match their visits, or after many tickets. */
const customers = Array.from({ length: 2_500 }, (_, i): Customer => {
  const [visits, spending, tickets] = [random(), random(), random()]
  const discontent = Math.abs(visits - spending) + 0.4 * tickets + 0.1 * random()
  return { id: `user-${i}`, features: [visits, spending, tickets], hasLeft: discontent > 0.6 }
})

export const currentCustomers = customers.slice(0, 100)
export const testSet = customers.slice(100, 500)
export const trainingSet = customers.slice(500)
