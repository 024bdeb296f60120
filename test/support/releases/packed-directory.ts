import { mkdirSync, readdirSync, readFileSync, truncateSync, writeFileSync } from 'node:fs'
import { dirname, join, relative, sep } from 'node:path'
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib'

/** The header before the contents of all files, stored as one line of JSON. */
type Index = readonly { readonly path: string; readonly sizeBytes: number; readonly storedBytes: number }[]

const LINE_END = 0x0a

/**
 * Packs all files below a directory into a small compressed buffer. Trailing zeros are omitted, because logs and tables
 * are preallocated.
 */
export function packDirectory(directory: string): Uint8Array {
  const files = readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .sort()
    .map((path) => {
      const bytes = readFileSync(path)
      const stored = bytes.subarray(0, bytes.findLastIndex((byte) => byte !== 0) + 1)
      return { path: relative(directory, path).replaceAll(sep, '/'), sizeBytes: bytes.length, stored }
    })
  const index: Index = files.map(({ path, sizeBytes, stored }) => ({
    path,
    sizeBytes,
    storedBytes: stored.length,
  }))
  const contents = [Buffer.from(`${JSON.stringify(index)}\n`), ...files.map(({ stored }) => stored)]
  return brotliCompressSync(Buffer.concat(contents), {
    params: { [constants.BROTLI_PARAM_LGWIN]: constants.BROTLI_MAX_WINDOW_BITS },
  })
}

/** Writes the files of `packDirectory` below a directory. */
export function unpackDirectory(packed: Uint8Array, into: string): void {
  for (const { path, sizeBytes, stored } of filesOf(packed)) {
    const file = join(into, path)
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, stored)
    // The trailing zeros become a sparse region, which costs no time or space.
    if (sizeBytes > stored.length) truncateSync(file, sizeBytes)
  }
}

/** Returns one of the files of `packDirectory`. */
export function readPackedFile(packed: Uint8Array, path: string): Buffer {
  const file = filesOf(packed).find((each) => each.path === path)
  if (file === undefined) throw new Error(`the packed directory has no file ${path}`)
  return Buffer.concat([file.stored], file.sizeBytes)
}

function* filesOf(packed: Uint8Array): Generator<{ path: string; sizeBytes: number; stored: Buffer }> {
  const bytes = brotliDecompressSync(packed)
  const lineEnd = bytes.indexOf(LINE_END)
  const index: Index = JSON.parse(bytes.subarray(0, lineEnd).toString())
  let at = lineEnd + 1
  for (const { path, sizeBytes, storedBytes } of index) {
    yield { path, sizeBytes, stored: bytes.subarray(at, at + storedBytes) }
    at += storedBytes
  }
}
