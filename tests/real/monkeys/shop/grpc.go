package main

import (
	"context"
	"log"
	"net"
	"os"
	"path"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// Every method takes a session and returns a text, so the services need no generated code.
type service func(ctx context.Context, method, session string) (string, error)

func serveGRPC(stopped context.Context, handle service) {
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		session := &wrapperspb.StringValue{}
		if err := stream.RecvMsg(session); err != nil {
			return err
		}
		method, _ := grpc.MethodFromServerStream(stream)
		text, err := handle(stream.Context(), path.Base(method), session.Value)
		if err != nil {
			return err
		}
		return stream.SendMsg(wrapperspb.String(text))
	}))
	healthpb.RegisterHealthServer(server, health.NewServer())
	listener, err := net.Listen("tcp", ":8080")
	if err != nil {
		log.Fatal(err)
	}
	go server.Serve(listener)
	<-stopped.Done()
	server.GracefulStop()
}

// The default backoff grows to two minutes, which would only prolong each trial.
func dial(variable string) service {
	delays := backoff.DefaultConfig
	delays.MaxDelay = 3 * time.Second
	connection, err := grpc.NewClient(
		"passthrough:///"+os.Getenv(variable),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: delays, MinConnectTimeout: 5 * time.Second}),
	)
	if err != nil {
		log.Fatal(err)
	}
	connection.Connect()
	return func(ctx context.Context, method, session string) (string, error) {
		response := &wrapperspb.StringValue{}
		err := connection.Invoke(ctx, "/shop.Service/"+method, wrapperspb.String(session), response)
		return response.Value, err
	}
}
