import type { StoreState } from '../../api/dashboard-state.ts'
import type { Condition } from './condition.ts'
import type { Messages } from './messages/en.ts'

/** How a store is that has no nodes of ours. */
export const storeCondition = (
  { engine, durability, problem }: StoreState,
  { store: messages }: Messages,
): Pick<Condition, 'level' | 'headline' | 'meaning'> =>
  problem === undefined
    ? { level: 'well', headline: messages.answers(engine), meaning: messages.durability[durability] }
    : { level: 'stopped', headline: messages.silent(engine), meaning: problem }
