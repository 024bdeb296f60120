import { PASS, RW } from '../graph/edge-kind.ts'
import type { GraphBuilder } from '../graph/graph.ts'
import { isLive } from './append-status.ts'
import type { ListObservations } from './observe-lists.ts'

/**
 * Limits the edges added for a transaction that reads a list and later appends to it. Such a transaction gets one edge
 * to each other append between its read and its own append, up to this many.
 */
const DIRECT_EDGES_MAX = 256

/**
 * Adds an anti-dependency edge from each reader to every append that it did not see, instead of only to the first.
 * Without the direct edge, a cycle would have to pass through the appends in between, and could be classified as a less
 * severe anomaly than it is.
 *
 * Only transactions on a cycle (`isMember`) are linked. To keep the graph's size linear, each key has a chain of
 * auxiliary nodes, each of which reaches all appends from one position on.
 */
export function linkMissed(graph: GraphBuilder, observed: ListObservations, isMember: Uint8Array): void {
  const { reads, appends, keys } = observed
  const readsOf: number[][] = keys.map(() => [])
  for (let read = 0; read < reads.list.length; read++) {
    if (reads.version[read]! >= 0 && isMember[reads.transaction[read]!] !== 0)
      readsOf[reads.key[read]!]!.push(read)
  }
  const unread: number[][] = keys.map(() => [])
  for (let append = 0; append < appends.element.length; append++) {
    if (appends.place[append]! < 0 && isMember[appends.transaction[append]!] !== 0)
      unread[appends.key[append]!]!.push(appends.transaction[append]!)
  }
  for (const [key, order] of keys.entries()) {
    if (readsOf[key]!.length === 0) continue
    const places: number[] = []
    const writers: number[] = []
    for (let place = 0; place < order.appends.length; place++) {
      const append = order.appends[place]!
      if (!isLive(observed, append) || isMember[appends.transaction[append]!] === 0) continue
      places.push(place)
      writers.push(appends.transaction[append]!)
    }
    if (order.isWhole) {
      for (const writer of unread[key]!) {
        if (observed.transactions[writer]!.outcome !== 'ok') continue
        places.push(order.appends.length)
        writers.push(writer)
      }
    }
    linkKey(graph, observed, readsOf[key]!, places, writers)
  }
}

function linkKey(
  graph: GraphBuilder,
  { reads }: ListObservations,
  readsOfKey: readonly number[],
  places: readonly number[],
  writers: readonly number[],
): void {
  const chain: number[] = []
  const lastOf = new Map(writers.map((writer, at) => [writer, at]))
  for (const read of readsOfKey) {
    const reader = reads.transaction[read]!
    const first = firstFrom(places, reads.version[read]!)
    if (first === writers.length) continue
    const own = lastOf.get(reader)
    if (own === undefined || own < first) {
      if (chain.length === 0) addChain(graph, writers, chain)
      graph.add(reader, chain[first]!, RW)
      continue
    }
    // Stop at the reader's own append: write dependencies already order the later appends after it.
    for (let at = first; at < writers.length && at < first + DIRECT_EDGES_MAX; at++) {
      if (writers[at] === reader) break
      graph.add(reader, writers[at]!, RW)
    }
  }
}

function addChain(graph: GraphBuilder, writers: readonly number[], chain: number[]): void {
  for (const [at, writer] of writers.entries()) {
    const node = graph.addNode()
    graph.add(node, writer, PASS)
    if (at > 0) graph.add(chain[at - 1]!, node, PASS)
    chain.push(node)
  }
}

/** Returns the index of the first entry of the sorted `places` that is at least `place`. */
function firstFrom(places: readonly number[], place: number): number {
  let low = 0
  let high = places.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (places[middle]! < place) low = middle + 1
    else high = middle
  }
  return low
}
