// Long listings are derived from the source when the site is built. A page asks for one with `<!-- listing: NAME -->`.
import { execFileSync } from 'node:child_process'
import { root } from './source-pages.ts'

const listings = new Map<string, string>()

function listingOf(name: string): string {
  // VitePress bundles this file, and the listings need the sources where they are.
  const args = ['test/pages/print-listing.ts', name]
  const listing = listings.get(name) ?? execFileSync(process.execPath, args, { cwd: root, encoding: 'utf8' })
  listings.set(name, listing)
  return listing
}

export const withListings = (markdown: string): string =>
  markdown.replace(/^<!-- listing: (\S+) -->$/gm, (_marker, name: string) => listingOf(name))
