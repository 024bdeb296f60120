/** Begins something for each item at once, and calls back when all have called theirs. */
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
