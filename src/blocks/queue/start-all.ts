/**
 * Calls `work` for every item synchronously, and returns the promises. If the iterator throws, the error is appended as
 * a rejected promise. Throwing it would leave the earlier promises unhandled.
 */
export function startAll<Item, Value>(
  items: Iterable<Item>,
  work: (item: Item) => Promise<Value>,
): Promise<Value>[] {
  const started: Promise<Value>[] = []
  try {
    for (const item of items) started.push(work(item))
  } catch (error) {
    started.push(Promise.reject(error))
  }
  return started
}
