/** Starts an operation for every item at once, and calls `done` when all have ended. */
export function forEachConcurrently<Item>(
  items: readonly Item[],
  begin: (item: Item, ended: () => void) => void,
  done: () => void,
): void {
  let left = items.length
  if (left === 0) return done()
  for (const item of items) {
    begin(item, () => {
      if (--left === 0) done()
    })
  }
}
