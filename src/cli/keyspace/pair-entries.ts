import { compareBytes } from '../../foundation/bytes.ts'
import { hasUnorderedScans } from '../../ports/key-value/scan-range.ts'
import { convert, type Entry, entriesOf, findEntry, type Side } from './keyspace-entries.ts'

/** The entries of one key, with undefined for a side that lacks it. Only the target's is normalized with `convert`. */
type Pair = readonly [source: Entry | undefined, target: Entry | undefined]

/** The keys of one entity may be read one after another, and each read has the call's timeout. */
const CONCURRENT_LOOKUPS = 16

/** Joins the source and target keyspaces by key. The source's keys come in the same order in every call. */
export const pairs = (source: Side, target: Side): AsyncGenerator<Pair> =>
  hasUnorderedScans(source.store) || hasUnorderedScans(target.store)
    ? joinByLookup(source, target)
    : joinByMerge(source, target)

async function* joinByMerge(source: Side, target: Side): AsyncGenerator<Pair> {
  const [left, right] = [entriesOf(source), entriesOf(target)]
  let [own, other] = [(await left.next()).value, (await right.next()).value]
  while (own !== undefined || other !== undefined) {
    const order = own === undefined ? 1 : other === undefined ? -1 : compareBytes(own.key, other.key)
    yield [order <= 0 ? own : undefined, order >= 0 ? convertedOrKept(other!, target) : undefined]
    if (order <= 0) own = (await left.next()).value
    if (order >= 0) other = (await right.next()).value
  }
}

/** For stores that share no order: reads each keyspace, and looks its keys up in the other. */
async function* joinByLookup(source: Side, target: Side): AsyncGenerator<Pair> {
  for await (const [own, other] of lookUp(source, target))
    yield [own, other && convertedOrKept(other, target)]
  for await (const [other, own] of lookUp(target, source))
    if (own === undefined) yield [undefined, convertedOrKept(other, target)]
}

async function* lookUp(read: Side, searched: Side): AsyncGenerator<readonly [Entry, Entry | undefined]> {
  const batch: Entry[] = []
  const flush = () =>
    Promise.all(batch.splice(0).map(async (entry) => [entry, await findEntry(searched, entry.key)] as const))
  for await (const entry of entriesOf(read))
    if (batch.push(entry) === CONCURRENT_LOOKUPS) yield* await flush()
  yield* await flush()
}

export function convertedOrKept(entry: Entry, target: Side): Entry {
  const converted = convert(entry, target)
  return typeof converted === 'string' ? entry : converted
}
