import type { EventualStock } from './eventual-stock.ts'

export interface Correction {
  readonly sku: string
  /** The stock count on each node. */
  readonly found: readonly number[]
  /** The sum of all stock movements. A negative value is the number of items oversold. */
  readonly left: number
}

/**
 * Compares each node's stock counts with the movements, corrects them, and reports the changes. A sale during the
 * audit can make a count wrong again; the next audit corrects it.
 */
export async function auditStock(nodes: readonly EventualStock[]): Promise<Correction[]> {
  const counted = new Set<string>()
  const sums = new Map<string, number>()
  for (const node of nodes) {
    for await (const { key, value } of node.movements.list({ consistency: 'eventual' })) {
      if (!counted.has(key)) sums.set(value.sku, (sums.get(value.sku) ?? 0) + value.count)
      counted.add(key)
    }
  }
  const corrections: Correction[] = []
  for (const [sku, left] of sums) {
    const found = await Promise.all(nodes.map((node) => node.left(sku)))
    const wrong = nodes.filter((_, i) => found[i] !== left)
    await Promise.all(wrong.map((node) => node.shelves.put(sku, left)))
    if (wrong.length > 0) corrections.push({ sku, found, left })
  }
  return corrections
}
