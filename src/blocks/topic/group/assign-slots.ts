/**
 * Which member is to have which slot: as many as the others, one more at most, and as few changes as that takes. Every member comes to the same
 * answer, if it sees the same members and owners.
 */
export function shareSlots(
  slots: number,
  members: readonly string[],
  owners: ReadonlyMap<number, string>,
): ReadonlyMap<number, string> {
  const kept = new Map<string, number[]>(members.map((member) => [member, []]))
  for (let slot = 0; slot < slots; slot++) kept.get(owners.get(slot) ?? '')?.push(slot)
  // Who has most keeps the odd ones.
  const inOrder = [...kept].sort(([a, left], [b, right]) => right.length - left.length || (a < b ? -1 : 1))
  const shares = new Map<number, string>()
  const quotas = inOrder.map(([member, own], place) => {
    const quota = Math.floor(slots / members.length) + (place < slots % members.length ? 1 : 0)
    for (const slot of own.slice(0, quota)) shares.set(slot, member)
    return { member, left: quota - Math.min(own.length, quota) }
  })
  let slot = 0
  for (const { member, left } of quotas) {
    for (let i = 0; i < left; i++) {
      while (shares.has(slot)) slot++
      shares.set(slot, member)
    }
  }
  return shares
}
