const CONCURRENT_READS = 8

/** Yields the result of `read` for each item, in order. It reads several at a time, because their time is mostly latency. */
export async function* readConcurrently<Item, Result>(
  items: AsyncIterable<Item> | Iterable<Item>,
  read: (item: Item) => Promise<Result>,
): AsyncGenerator<Result> {
  const batch: Item[] = []
  for await (const item of items)
    if (batch.push(item) === CONCURRENT_READS)
      yield* await Promise.all(batch.splice(0).map((each) => read(each)))
  yield* await Promise.all(batch.map((each) => read(each)))
}
