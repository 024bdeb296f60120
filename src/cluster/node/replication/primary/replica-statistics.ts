/** Statistics of one replica, for operators and metrics. */
export interface PrimaryReplicaStatistics {
  readonly name: string
  readonly epoch: number
  readonly isPrimary: boolean
  /**
   * The replicas as the primary sees them; empty on other nodes. `behind` is the number of writes that a replica lacks.
   */
  readonly copies: readonly {
    readonly node: number
    readonly state: 'primary' | 'in step' | 'catching up' | 'away'
    readonly behind: number
  }[]
}
