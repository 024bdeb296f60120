/** What `GET /v1/dashboard/placement` answers of a keyspace without a leader, as far as it is shown. */
export interface Shares {
  readonly nodes: readonly { readonly node: number; readonly keys: number }[]
  /** Nodes that do not answer. */
  readonly away: readonly number[]
}

export interface KeyPlacement {
  readonly key: string
  readonly slot: number
  readonly nodes: readonly {
    readonly node: number
    /** Whether the node should have the key; others hold it until they have handed it over. */
    readonly keeps: boolean
    readonly state: 'value' | 'deleted' | 'none' | 'away'
    /** 0 without a copy. */
    readonly version: number
  }[]
}

/** Of one that is split. */
export interface Partitions {
  readonly partitions: readonly {
    readonly partition: number
    readonly from: string
    readonly nodes: readonly number[]
    readonly movesTo?: readonly number[]
    readonly splitsInto?: readonly number[]
    /** Why Dure moves it, or moved it last. */
    readonly reason?: string
    /** Left out when its leader did not answer. */
    readonly size?: { readonly keys: number }
  }[]
}

/** Of one with a primary. */
export interface PrimaryReplicas {
  readonly copies: readonly { readonly node: number; readonly state: string; readonly behind: number }[]
}
