import type { CustomTypesConfig } from 'pg'

const parseBytea = (text: string): Buffer =>
  text.startsWith('\\x')
    ? Buffer.from(text.slice(2), 'hex')
    : // The format of `bytea_output = escape`.
      Buffer.from(
        text.replace(/\\(\\|[0-7]{3})/g, (_, code: string) =>
          code === '\\' ? code : String.fromCharCode(Number.parseInt(code, 8)),
        ),
        'latin1',
      )

/** The parsers of column values, by PostgreSQL type OID: bool, bytea, int2, int4, float4, float8, json and jsonb. */
const parsers: Readonly<Record<number, (text: string) => unknown>> = {
  16: (text) => text === 't',
  17: parseBytea,
  21: Number,
  23: Number,
  700: Number,
  701: Number,
  114: JSON.parse,
  3802: JSON.parse,
}

/**
 * The type parsers for the engine's own statements. pg's default parsers are not used, because they are global and the
 * application may have replaced them. Types that are not in `parsers`, including int8, timestamps and arrays, are
 * returned as text.
 */
export const columnTypes = { getTypeParser: (oid: number) => parsers[oid] ?? String } as CustomTypesConfig
