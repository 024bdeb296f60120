// Runs at the start of every process and thread of the system tests.
import { registerHooks } from 'node:module'
import { pathToFileURL } from 'node:url'

const EXAMPLES_URL = new URL('../../../examples/', import.meta.url).href

/**
 * Scripts that use only the public entries: the examples, and the programs of pages. Any other script
 * may mix the entries with other source files, and would get two copies of each class from a bundle.
 */
const usesOnlyEntries = (url) => url.startsWith(EXAMPLES_URL) || /\/dure-page-\w+\//.test(url)

/** Replaces source files with the bundles of `bundle-programs.ts`. Both arguments map source URLs to bundle URLs. */
export function loadBundles({ programs, entries }) {
  const isApplication = usesOnlyEntries(pathToFileURL(process.argv[1] ?? '/').href)
  registerHooks({
    resolve(specifier, context, next) {
      const resolved = next(specifier, context)
      const url = programs[specifier] ?? (isApplication ? entries[resolved.url] : undefined)
      return url === undefined ? resolved : { url, format: 'module' }
    },
  })
}
