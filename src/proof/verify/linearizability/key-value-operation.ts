/** A client's request to a key-value store. Versions are plain numbers, and 0 means that the key must not exist. */
export type KeyValueInput =
  | { readonly kind: 'get'; readonly key: string }
  | {
      readonly kind: 'put'
      readonly key: string
      readonly value: string
      readonly ifVersion?: number | undefined
    }
  | { readonly kind: 'delete'; readonly key: string; readonly ifVersion?: number | undefined }
  /** A commit, which may write each key at most once. */
  | {
      readonly kind: 'commit'
      readonly comparisons: readonly { readonly key: string; readonly version: number }[]
      /** An operation whose `value` is undefined deletes the key. */
      readonly operations: readonly { readonly key: string; readonly value: string | undefined }[]
    }

/** What the client observed. Omitted fields are not checked. */
export type KeyValueOutput =
  /** The result of a get. `value` is undefined if the key is absent. */
  | { readonly kind: 'value'; readonly value: string | undefined; readonly version?: number | undefined }
  /** The result of a successful write. `existed`: for each written key, whether it existed before. */
  | {
      readonly kind: 'written'
      readonly version?: number | undefined
      readonly existed?: readonly boolean[] | undefined
    }
  /**
   * The result of a write whose comparison failed. It is a response, so record it as `ok`. `found`: the
   * version of each compared key.
   */
  | { readonly kind: 'comparison-failed'; readonly found?: readonly number[] | undefined }
