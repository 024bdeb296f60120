// Loaded with `--import` on Linux, this makes the process look like the system in DURE_IMITATE (`win32` or `darwin`),
// and makes `node:fs` fail as it does there. LMDB does its own I/O, but the files that it holds open count.
import fs from 'node:fs'
import { createRequire, syncBuiltinESMExports } from 'node:module'
import { basename, dirname, resolve } from 'node:path'
import { isMainThread } from 'node:worker_threads'

/** Returns the error code with which the system refuses a call, if it does. */
type Rule = (first: string, second: string) => string | false

const { existsSync, fstatSync, lstatSync, readdirSync, readFileSync, readlinkSync, statSync } = fs

/** The file behind a descriptor. Undefined if another thread has closed the descriptor since it was listed. */
function pathOf(descriptor: string): string | undefined {
  try {
    return readlinkSync(`/proc/self/fd/${descriptor}`)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}

/** Whether this process holds the file open, or any file below it. */
function isOpen(path: string): boolean {
  return readdirSync('/proc/self/fd')
    .map(pathOf)
    .some((held) => held !== undefined && `${held}/`.startsWith(`${resolve(path)}/`))
}

const isReadOnly = (descriptor: string): boolean =>
  /^flags:\s*\d*0$/m.test(readFileSync(`/proc/self/fdinfo/${descriptor}`, 'latin1'))

const scanned = new Set<string>()

/** A virus scanner has each file open at the first attempt to rename or remove it. */
function isBeingScanned(path: string): boolean {
  const found = lstatSync(path, { throwIfNoEntry: false })
  if (found === undefined || found.isSymbolicLink() || scanned.has(path)) return false
  scanned.add(path)
  return true
}

const isDirectory = (path: string): boolean =>
  statSync(path, { throwIfNoEntry: false })?.isDirectory() === true

const reservedName: Rule = (path) => /[<>:"|?*]|\/(con|prn|aux|nul)(\.|\/|$)/i.test(path) && 'ENOENT'

/** Names that differ only in case are one file, so the second cannot be created. */
const otherCase: Rule = (path) =>
  !existsSync(path) &&
  isDirectory(dirname(path)) &&
  readdirSync(dirname(path)).some((name) => name.toLowerCase() === basename(path).toLowerCase()) &&
  'EEXIST'

const newName: Rule = (path) => reservedName(path, '') || otherCase(path, '')

const systems: Record<string, Record<string, Rule>> = {
  win32: {
    fsync: (descriptor) => (fstatSync(Number(descriptor)).isDirectory() || isReadOnly(descriptor)) && 'EPERM',
    rename: (from, to) => (isOpen(from) || isOpen(to) || isDirectory(to) || isBeingScanned(from)) && 'EPERM',
    unlink: (path) => isBeingScanned(path) && 'EBUSY',
    rm: (path) => isDirectory(path) && (isOpen(path) || isBeingScanned(path)) && 'EBUSY',
    open: newName,
    mkdir: newName,
  },
  darwin: {
    // macOS accepts `O_DSYNC`, but does not flush the drive's cache. An error makes a use of it visible.
    open: (path, flags) => (Number(flags) & fs.constants.O_DSYNC ? 'EINVAL' : otherCase(path, '')),
    mkdir: otherCase,
  },
}

type Call = (...args: unknown[]) => unknown

/** Applies a rule to the synchronous, callback and promise forms of a function. */
function enforce(name: string, rule: Rule): void {
  const wrap = (module: object, key: string, fail: (error: Error, args: unknown[]) => unknown): void => {
    const original = (module as Record<string, Call | undefined>)[key]
    if (original === undefined) return
    const wrapped: Call = (...args) => {
      // Only Node's module loader passes URLs.
      const code = args[0] instanceof URL ? false : rule(String(args[0]), String(args[1]))
      if (code === false) return original(...args)
      return fail(Object.assign(new Error(`${code}: ${name} ${args[0]}`), { code, syscall: name }), args)
    }
    Object.assign(module, { [key]: wrapped })
  }
  wrap(fs, `${name}Sync`, (error) => {
    throw error
  })
  wrap(fs, name, (error, args) => setImmediate(args.at(-1) as Call, error))
  wrap(fs.promises, name, (error) => Promise.reject(error))
}

if (isMainThread) {
  // These packages choose their binary by the platform, so they are loaded first.
  for (const name of ['lmdb', 'koffi']) createRequire(import.meta.url)(name)
  const system = process.env.DURE_IMITATE!
  Object.defineProperty(process, 'platform', { value: system })
  for (const [name, rule] of Object.entries(systems[system]!)) enforce(name, rule)
  syncBuiltinESMExports()
}
