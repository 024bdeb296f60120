/** The package's version; a test holds it to package.json. */
export const DURE_VERSION = '0.3.0'
