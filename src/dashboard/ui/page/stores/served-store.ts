const served = document.querySelector<HTMLMetaElement>('meta[name=dure-store]')?.content

/** Whether this page is the overview of all stores of `openStores`. */
export const isAllStores = served === 'all'
/** The store whose console this page is, if it is one of several. */
export const storeNumber = served === undefined || isAllStores ? undefined : Number(served)

/** The URL of the overview of all stores, with a trailing slash. An application may mount it under any path. */
export const ROOT_URL = `${location.origin}${location.pathname.replace(isAllStores ? /\/*$/ : /\/stores\/\d+\/*$/, '')}/`
