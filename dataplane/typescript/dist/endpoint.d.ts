import { type Names } from "./errors";
/** The module @opentelemetry/api. Its own types are not used, because it may not be installed. */
export interface OpenTelemetry {
    readonly ROOT_CONTEXT: any;
    readonly context: any;
    readonly trace: any;
}
export interface ConnectionOptions {
    /** The server's URL; FAIRLEAD_ADDR by default. */
    addr?: string;
    /**
     * An API key. By default FAIRLEAD_TOKEN, the content of FAIRLEAD_TOKEN_FILE, or the key of a
     * `fairlead dev` in the current directory.
     */
    token?: string;
    /** The cluster's ca.crt. By default FAIRLEAD_CA_FILE, or Node's own authorities. */
    caFile?: string;
    /** Passed to `tls.connect`, such as for a client certificate. Certificates and keys are PEM. */
    tls?: {
        ca?: string;
        cert?: string;
        key?: string;
        servername?: string;
    };
    /** Allow http:// to another machine; FAIRLEAD_ALLOW_PLAIN by default. */
    allowPlain?: boolean;
    /** An HTTP proxy's URL, or false for none. By default HTTPS_PROXY, HTTP_PROXY and NO_PROXY. */
    proxy?: string | false;
    /** The module @opentelemetry/api, or false for no spans. By default it is used if installed. */
    openTelemetry?: OpenTelemetry | false;
}
export declare const CONNECTION_OPTIONS: Names<ConnectionOptions>;
export interface Endpoint {
    url: string;
    token: string;
    tls: ConnectionOptions["tls"];
    proxy?: string;
    /** The sample tenant of `fairlead dev`, for a client that names none. */
    tenant: string;
}
export interface DevCredentials {
    addr: string;
    keys: {
        name: string;
        tenant: string;
        secret: string;
    }[];
}
export declare function resolve(role: "application" | "worker", options: ConnectionOptions): Endpoint;
