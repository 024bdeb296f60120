/** The package's version. A test checks that it matches package.json. */
export const DURE_VERSION = '0.8.0'
