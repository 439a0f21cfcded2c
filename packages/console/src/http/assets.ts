/** The files of the page, by name. The build replaces this module with the bundled `ui` folder. */
export const assets: Readonly<Record<string, string>> = {};
