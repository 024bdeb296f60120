/** Why a node is missing. */
export type Trouble = 'dead' | 'paused' | 'silent' | 'starting' | 'cut'

export interface Troubled {
  readonly trouble: Trouble
  readonly nodes: readonly number[]
}
