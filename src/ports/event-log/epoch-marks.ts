import type { EpochMark } from './event-log.ts'

/** Keeps the furthest mark of each epoch of a partition, which implies the others. */
export function distinctMarks(marks: readonly EpochMark[]): readonly EpochMark[] {
  const furthest = new Map<string, EpochMark>()
  for (const mark of marks) {
    const key = `${mark.logId} ${mark.partition} ${mark.epoch}`
    if (mark.offset > (furthest.get(key)?.offset ?? -1)) furthest.set(key, mark)
  }
  return [...furthest.values()]
}
