import { createRequire } from 'node:module'

/**
 * The base for resolving packages: this file, or the user's bundle that contains it. A CommonJS bundle has `__filename`
 * instead of `import.meta.url`.
 */
export const packagesFrom: string = import.meta.url ?? __filename

const load = createRequire(packagesFrom)

/** Installing the two by name is not enough after `--omit=optional`, because their binaries are optional packages too. */
const IF_MISSING =
  'a data directory needs the native packages lmdb and koffi, which are optional dependencies of Dure; run `npm install --include=optional`, or `npm install lmdb koffi` beside a bundle'

/**
 * Loads a native addon from `node_modules` at run time. It uses `createRequire` so that bundlers, which cannot bundle
 * native code, do not see the import.
 */
export function nativePackage(name: string): unknown {
  try {
    return load(name)
  } catch (cause) {
    const [message] = (cause as Error).message.split('\n')
    throw new Error(
      message === `Cannot find module '${name}'`
        ? `the package ${name} is not installed where ${packagesFrom} can find it: ${IF_MISSING}`
        : `the package ${name} does not work on this system (${message}); reinstall the packages on this system with \`npm ci --include=optional\``,
      { cause },
    )
  }
}
