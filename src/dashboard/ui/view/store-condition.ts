import type { StorePicture } from '../../api/dashboard-state.ts'
import type { Condition } from './condition.ts'
import type { Words } from './messages/en.ts'

/** How a store is that has no nodes of ours. */
export const storeCondition = (
  { engine, durability, problem }: StorePicture,
  { store: words }: Words,
): Pick<Condition, 'level' | 'headline' | 'meaning'> =>
  problem === undefined
    ? { level: 'well', headline: words.answers(engine), meaning: words.durability[durability] }
    : { level: 'stopped', headline: words.silent(engine), meaning: problem }
