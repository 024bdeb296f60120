/** What a client asked of a key-value store. Versions are plain numbers, 0 for "must not exist". */
export type KeyValueInput =
  | { readonly kind: 'get'; readonly key: string }
  | {
      readonly kind: 'put'
      readonly key: string
      readonly value: string
      readonly ifVersion?: number | undefined
    }
  | { readonly kind: 'delete'; readonly key: string; readonly ifVersion?: number | undefined }
  /** Each key is written once at most. */
  | {
      readonly kind: 'commit'
      readonly comparisons: readonly { readonly key: string; readonly version: number }[]
      /** `value` undefined removes the key. */
      readonly operations: readonly { readonly key: string; readonly value: string | undefined }[]
    }

/** What it saw. Whatever is left out is not checked. */
export type KeyValueOutput =
  /** Of a get: `value` undefined when absent. */
  | { readonly kind: 'value'; readonly value: string | undefined; readonly version?: number | undefined }
  /** Of a write that happened. `existed`: for each written key, whether it was there before. */
  | {
      readonly kind: 'written'
      readonly version?: number | undefined
      readonly existed?: readonly boolean[] | undefined
    }
  /** Of a write whose comparison did not hold: an answer, so record it as `ok`. `found`: for each compared key. */
  | { readonly kind: 'comparison-failed'; readonly found?: readonly number[] | undefined }
