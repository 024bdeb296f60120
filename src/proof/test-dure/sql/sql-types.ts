// biome-ignore lint/suspicious/noTsIgnore: the error exists only where @types/pg is missing, and the type is then `any`.
/** @ts-ignore */
export type SqlPool = import('pg').Pool

/** What Dure uses of a `PGlite`. It is declared here so that programs compile without that package. */
export interface PGliteDatabase {
  readonly waitReady: Promise<void>
  readonly closed: boolean
  query(text: string): Promise<unknown>
  execProtocolRawStream(
    message: Uint8Array,
    options: { syncToFs: boolean; onRawData: (bytes: Uint8Array) => void },
  ): Promise<void>
  close(): Promise<void>
}

export type OpenPGlite = () => PGliteDatabase | Promise<PGliteDatabase>
