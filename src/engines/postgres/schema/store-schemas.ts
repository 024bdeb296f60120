/** The schema that lists a server's stores. `prefix` is the option `schema` of `openStores`. */
export const catalogNameOf = (prefix: string): string => `${prefix}_stores`

/** The two schemas of a store, which move together. */
export interface StoreSchemas {
  readonly schema: string
  /** The application's tables have a schema of their own, because names such as `jobs` and `client` are Dure's too. */
  readonly applicationSchema: string
}

export const schemasOf = (prefix: string, store: number): StoreSchemas => ({
  schema: `${prefix}_${store}`,
  applicationSchema: `${prefix}_${store}_app`,
})
