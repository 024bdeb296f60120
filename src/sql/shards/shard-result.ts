type Named = { readonly name: string }

/** The statement that was sent to one shard, and its result. */
export interface ShardResult<Field extends Named = Named> {
  readonly shard: string
  readonly rows: readonly Readonly<Record<string, unknown>>[]
  readonly text: string
  readonly values: readonly unknown[]
  readonly fields: readonly Field[]
}
