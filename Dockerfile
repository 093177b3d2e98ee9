# Build this image with `make image`, which first compiles the static binary for Linux. The source
# directory is named so that the error of a bare `docker build .` says so too.
FROM scratch
COPY bin/run-make-image-first/fairlead /fairlead
# Empty folders with an owner, so that volumes mounted on them belong to the user below.
COPY --chown=10001:10001 bin/run-make-image-first/volumes/ /
USER 10001:10001
ENV FAIRLEAD_SERVER_DIR=/data
EXPOSE 7700
ENTRYPOINT ["/fairlead"]
CMD ["server"]
HEALTHCHECK --interval=5s --timeout=5s --start-period=30s --retries=5 CMD ["/fairlead", "health"]
